# Works once the repository is public on GitHub, and its Pages have the source "GitHub Actions". Publishes the manual and the internals of the branch main.
name: manual
on:
  push: {branches: [main]}
  workflow_dispatch:
permissions: {contents: read}
concurrency: {group: manual, cancel-in-progress: false}
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
      - run: python3 scripts/check/links-check.py
      - run: make book
      - uses: actions/upload-pages-artifact@v4
        with: {path: book}
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {pages: write, id-token: write}
    environment: {name: github-pages, url: "${{ steps.deployment.outputs.page_url }}"}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
