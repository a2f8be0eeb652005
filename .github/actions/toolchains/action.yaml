name: toolchains
description: Installs the releases of Rust, Python, Go, Java and Node.js that the project requires.
runs:
  using: composite
  steps:
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: actions/setup-python@v6
      with: {python-version-file: .python-version}
    - uses: actions/setup-go@v6
      with: {go-version: "1.27", cache: false}
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: "25"}
    - uses: actions/setup-node@v6
      with: {node-version: "26"}
