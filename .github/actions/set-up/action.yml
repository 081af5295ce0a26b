name: Set up
description: Prepares a container that has Debian and Rust for `cargo xtask`.

runs:
  using: composite
  steps:
    # GitHub promises only 14 GB of free disk space. A job that may need more mounts the runner's
    # /usr/local/lib/android at /runner/android. In other jobs, this deletes nothing.
    - if: runner.environment == 'github-hosted'
      run: rm -rf /runner/android/sdk && df -h .
      shell: sh
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: sh
    # kubectl, MinIO and actionlint come from conda-forge, and CI fails if their tests are skipped.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    # Debian's releases of these are too old.
    - run: |
        micromamba create -y -q -p /opt/languages -c conda-forge python=3.15 openjdk=25 maven
        echo /opt/languages/bin >> "$GITHUB_PATH"
      shell: sh
    - uses: actions/setup-go@v6
      with:
        go-version-file: compat/native_clients/go/go.mod
        cache: false
    - run: rustup toolchain install
      shell: sh
