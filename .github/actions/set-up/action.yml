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
        micromamba-version: 2.9.0-0
    # Debian's releases of these are too old. So is conda-forge's Maven, which only fetches the current one.
    - run: |
        micromamba create -y -q -p /opt/languages -c conda-forge python=3.15.1 openjdk=25.0.2 maven=3.9.16
        export PATH="/opt/languages/bin:$PATH"
        (cd /opt && mvn -q -B org.apache.maven.plugins:maven-dependency-plugin:3.11.0:unpack \
          -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=/opt)
        printf '%s\n' /opt/languages/bin /opt/apache-maven-3.10.3/bin >> "$GITHUB_PATH"
      shell: sh
    - uses: actions/setup-go@v6
      with:
        go-version: 1.27.5
        cache: false
    # rust-toolchain.toml names the version.
    - run: rustup toolchain install
      shell: sh
