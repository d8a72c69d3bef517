name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/full.yml
    with:
      parts: release

  release:
    needs: full
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: scripts/build-release "${GITHUB_REF_NAME#v}"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md dist/ottla-*
        env:
          GH_TOKEN: ${{ github.token }}

  # These two jobs are skipped until an owner enables them; see "Publishing" in CONTRIBUTING.md.
  package:
    if: vars.PUBLISH_PACKAGE == 'true'
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: publishing
    permissions:
      contents: read
      id-token: write # for trusted publishing, which needs no stored token
    steps:
      - run: gh release download "$GITHUB_REF_NAME" --dir dist --pattern "ottla-${GITHUB_REF_NAME#v}.tar.gz"
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
      - uses: pypa/gh-action-pypi-publish@release/v1

  image:
    if: vars.IMAGE_REPOSITORY != ''
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: publishing
    steps:
      - run: gh release download "$GITHUB_REF_NAME" --pattern '*-image.tar.gz' --output image.tar.gz
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
      - run: |
          version=${GITHUB_REF_NAME#v}
          docker load --input image.tar.gz
          docker tag "ottla:$version" "$IMAGE_REPOSITORY:$version"
          docker login --username "$REGISTRY_USER" --password-stdin "${IMAGE_REPOSITORY%%/*}" <<<"$REGISTRY_PASSWORD"
          docker push "$IMAGE_REPOSITORY:$version"
        env:
          IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
