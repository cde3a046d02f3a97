# Every fuzz function, every night, for some minutes each. New inputs are kept from night to night.
name: fuzz
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      fuzztime:
        description: How long each function runs
        default: 2m

permissions:
  contents: read

jobs:
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: actions/cache@v5
        with:
          path: ~/.cache/go-build/fuzz
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      - name: Fuzz
        env:
          FUZZTIME: ${{ inputs.fuzztime || '2m' }}
        run: make fuzz FUZZTIME="$FUZZTIME"
      - name: Inputs that failed
        uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failing-inputs
          path: "**/testdata/fuzz/**"
