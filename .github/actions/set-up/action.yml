name: Set up
description: Prepares a container that has Debian and Rust for `cargo xtask`.

runs:
  using: composite
  steps:
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: sh
    # kubectl, MinIO and actionlint come from conda-forge, and CI fails if their tests are skipped.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - run: rustup toolchain install
      shell: sh
