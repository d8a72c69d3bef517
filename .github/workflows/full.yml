# One job per part of .ci/full. "Re-run failed jobs" repeats only those parts, with the same seeds.
# A nightly run has both tiers, with new seeds. A release calls it for its own tier.
name: full

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      parts:
        description: Tiers, names or patterns of the parts to run; empty for both tiers
        type: string
  workflow_call:
    inputs:
      parts:
        type: string
        required: true

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      matrix: ${{ steps.plan.outputs.matrix }}
      first-seed: ${{ steps.plan.outputs.first-seed }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - id: plan
        run: |
          read -ra parts <<<"$PARTS"
          matrix=$(.ci/full --matrix "${parts[@]}")
          seed=$(date +%s)
          if [ "$GITHUB_REF_TYPE" = tag ]; then seed=; fi # a release has its own seeds
          printf 'matrix=%s\nfirst-seed=%s\n' "$matrix" "$seed" >>"$GITHUB_OUTPUT"
        env:
          PARTS: ${{ inputs.parts || 'release nightly' }}

  part:
    name: ${{ matrix.part }}
    needs: plan
    # Some parts test Debian 12's builds of other programs; see "Releasing" in CONTRIBUTING.md.
    runs-on: ${{ vars.FULL_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: ${{ matrix.minutes }}
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.plan.outputs.matrix) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the releases are taken from the history
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v2 # installs other Pythons, an old Java, Helm and object stores
      # As root, because parts install servers and mount file systems. "Not run" fails the job.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/full "$PART"
        env:
          PART: ${{ matrix.part }}
          FIRST_SEED: ${{ needs.plan.outputs.first-seed }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: ${{ matrix.part }}-${{ github.run_attempt }}
          path: |
            build/full
            build/soak/soak.png
