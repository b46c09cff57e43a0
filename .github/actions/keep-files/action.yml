name: Keep files
description: Uploads the logs, results and data that a failed run leaves, because a seed does not replay the timing of real processes.

inputs:
  name:
    description: The first part of the artifact's name
    required: true

runs:
  using: composite
  steps:
    # upload-artifact would fail on the sockets of shared logs, which tar leaves out, and on the files that only root can read.
    - shell: bash
      run: |
        shopt -s nullglob
        sudo tar --create --gzip --sparse --ignore-failed-read --file "$RUNNER_TEMP/files.tar.gz" --exclude 'walrus-earlier-*' \
          --files-from /dev/null .cache/deep/* node_modules/.cache/vitest-results*.json /tmp/walrus-* || [ $? -eq 1 ] # 1: a file has changed meanwhile
    - uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.name }}-attempt-${{ github.run_attempt }}
        path: ${{ runner.temp }}/files.tar.gz
        retention-days: 14
