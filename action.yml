name: Install Kafka Trial
description: Installs `trial` from a release of this repository, and adds it to PATH. It compiles only if no release exists.
inputs:
  version:
    description: A tag or a commit. The default is the one in `uses`.
    required: false
runs:
  using: composite
  steps:
    - shell: bash
      # The first two values are empty if a workflow uses the action from its own checkout.
      env:
        REPOSITORY: ${{ github.action_repository || github.repository }}
        VERSION: ${{ inputs.version || github.action_ref || github.sha }}
      run: |
        "$GITHUB_ACTION_PATH/install.sh" "$GITHUB_SERVER_URL/$REPOSITORY" "$VERSION" "$RUNNER_TEMP/kafka-trial"
        echo "$RUNNER_TEMP/kafka-trial/bin" >>"$GITHUB_PATH"
