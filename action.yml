name: seedlog
description: Finds the fault after which your Kafka application loses, duplicates or reorders records
inputs:
  args:
    description: The arguments of `sim test` for the search. Without any, it reads seedlog.toml.
    default: ""
  replays:
    description: The replay files to run before the search, as one path or pattern per line.
    default: ""
  replay-args:
    description: Further arguments for each replay, such as `-- python billing.py`.
    default: ""
  search:
    description: >-
      Whether to search for new failures, `true` or `false`. `quick` runs the committed replay files
      and a short search, for a pull request.
    default: "true"
  working-directory:
    description: The directory in which `sim test` runs.
    default: .
  artifact-name:
    description: The name of the artifact with the reports. It must be unique in a workflow run.
    default: seedlog
  sim:
    description: The name or path of an installed `sim`. By default, it is built and cached.
    default: ""
outputs:
  verdict:
    description: "`held`, `violated`, `undecided` or `error`. Only `held` passes."
    value: ${{ steps.test.outputs.verdict }}
  reports:
    description: The directory with the pages, JSON and JUnit reports, logs and replay files.
    value: ${{ steps.test.outputs.reports }}
runs:
  using: composite
  steps:
    - id: locate
      if: inputs.sim == ''
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/install.py" locate
    - id: cache
      if: inputs.sim == ''
      uses: actions/cache/restore@v6
      with:
        key: ${{ steps.locate.outputs.key }}
        path: ${{ steps.locate.outputs.directory }}
    - if: inputs.sim == '' && steps.cache.outputs.cache-hit != 'true'
      shell: bash
      run: python3 -B "$GITHUB_ACTION_PATH/action/install.py" build
    # actions/cache would save nothing if the test fails.
    - if: inputs.sim == '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        key: ${{ steps.locate.outputs.key }}
        path: ${{ steps.locate.outputs.directory }}
    - id: test
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      # Inputs are passed in variables, so that no shell interprets them.
      env:
        SEEDLOG_ACTION_SIM: ${{ inputs.sim || 'sim' }}
        SEEDLOG_ACTION_ARGS: ${{ inputs.args }}
        SEEDLOG_ACTION_REPLAYS: ${{ inputs.replays }}
        SEEDLOG_ACTION_REPLAY_ARGS: ${{ inputs.replay-args }}
        SEEDLOG_ACTION_SEARCH: ${{ inputs.search }}
      run: python3 -B "$GITHUB_ACTION_PATH/action/run.py"
    - if: ${{ !cancelled() && steps.test.outputs.reports != '' }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact-name }}
        path: ${{ steps.test.outputs.reports }}
