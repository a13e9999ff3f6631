name: toolchains
description: Puts the languages that the tests need, other than Rust, on the PATH of a Linux job
inputs:
  packages:
    description: Further packages of conda-forge, which are installed in the environment `tools`.
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with: { go-version: "1.27", cache: false }
    - uses: actions/setup-node@v7
      with: { node-version: 26 }
    - uses: actions/setup-java@v6
      with: { distribution: temurin, java-version: 25 }
    # Debian and Ubuntu lack these versions, and setup-python has no builds for a Debian container.
    - uses: mamba-org/setup-micromamba@v3
      with:
        environment-name: tools
        create-args: -c conda-forge gcc=16 python=3.15 maven ${{ inputs.packages }}
    # conda-forge has an older Maven, which only downloads the current one.
    - shell: bash
      env:
        MAVEN: 3.10.3
      run: |
        tools=$MAMBA_ROOT_PREFIX/envs/tools/bin
        cd "$RUNNER_TEMP"
        "$tools/mvn" --batch-mode --quiet dependency:copy -DoutputDirectory=. \
            -Dartifact="org.apache.maven:apache-maven:$MAVEN:tar.gz:bin"
        tar -xzf "apache-maven-$MAVEN-bin.tar.gz"
        mkdir bin
        ln -s "$tools"/{cc,gcc,python3} "$PWD/apache-maven-$MAVEN/bin/mvn" bin/
        echo "$PWD/bin" >>"$GITHUB_PATH"
