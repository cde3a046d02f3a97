# A pull request against the latest release: both are built on the same machine and run in turn (A B A B), because two runs on two shared
# machines differ by more than most changes do. It fails unless every benchmark excludes a regression beyond the margin.
name: benchmark
on:
  pull_request:
  workflow_dispatch:
    inputs:
      base:
        description: What to compare with (a tag or commit); empty is the latest release
        default: ""

permissions:
  contents: read
  pull-requests: write

concurrency:
  group: benchmark-${{ github.ref }}
  cancel-in-progress: true

env:
  MARGIN: "0.10"
  LIMIT: 30m # for repeating undecided benchmarks

jobs:
  compare:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - name: Describe the machine # Both builds share its faults, so a failed check does not stop the comparison.
        run: |
          make build
          bin/preflight --baseline '' >preflight.txt || test $? = 1
          cat preflight.txt
      - name: Choose the baseline
        id: base
        env:
          ASKED: ${{ inputs.base }}
        run: |
          base=$ASKED
          if [ -z "$base" ]; then
            base=$(git describe --tags --abbrev=0 --match 'v*' "$(git merge-base origin/main HEAD)" 2>/dev/null || true)
          fi
          if [ -z "$base" ]; then
            echo 'There is no release yet: this is compared with main.'
            base=$(git merge-base origin/main HEAD)
          fi
          echo "base=$base" >>"$GITHUB_OUTPUT"
          git worktree add ../base "$base"
          if ! make -C ../base -n benchmark-baseline >/dev/null 2>&1; then
            echo "$base has no such benchmarks: there is nothing to compare with."
            echo skip=true >>"$GITHUB_OUTPUT"
          fi
      - name: Run the baseline
        if: steps.base.outputs.skip != 'true'
        run: make -C ../base benchmark-baseline COUNT=1 BASELINE="$GITHUB_WORKSPACE/bin/baseline"
      - name: Compare
        id: compare
        if: steps.base.outputs.skip != 'true'
        run: |
          set +e
          make benchmark-compare >compare.txt 2>&1
          code=$?
          cat compare.txt
          exit "$code"
      - name: Summary
        if: always()
        env:
          BASE: ${{ steps.base.outputs.base }}
          OUTCOME: ${{ steps.compare.outcome }}
        run: |
          {
            echo "## Benchmarks against \`$BASE\`: $OUTCOME"
            echo
            echo "It fails if a benchmark is worse by more than $MARGIN, or still undecided after $LIMIT of repeats."
            echo
            echo '```'
            tail -c 50000 compare.txt 2>/dev/null || echo 'nothing was compared'
            echo '```'
            echo '<details><summary>The machine</summary>'
            echo
            echo '```'
            cat preflight.txt 2>/dev/null || true
            echo '```'
            echo '</details>'
          } >summary.md
          cat summary.md >>"$GITHUB_STEP_SUMMARY"
      - name: Comment on the pull request
        # A pull request of a fork has no right to; the summary is there in any case.
        if: always() && github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}
        run: gh pr comment "$NUMBER" --edit-last --create-if-none --body-file summary.md
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: benchmarks
          path: |
            bin/compare/*.txt
            compare.txt
          if-no-files-found: ignore
