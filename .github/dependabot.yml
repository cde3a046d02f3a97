# GitHub retires the runtimes of old actions, so one pull request a month keeps all of them current.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
