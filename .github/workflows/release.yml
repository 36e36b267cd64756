name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  linux:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The image gets its libraries from here.
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Compare the tag with the version and the changelog
        run: |
          grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -Fx "## ${GITHUB_REF_NAME#v}" CHANGELOG.md
      - run: cargo fetch --locked
      - run: cargo xtask dist
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/packages

  try-linux:
    needs: linux
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: packages
      - name: The archive
        run: |
          mkdir unpacked
          tar -xzf packages/watershed-*-linux.tar.gz --strip-components=1 -C unpacked
          for system in almalinux:8 amazonlinux:2023; do
            docker run --rm --network none --volume "$PWD:/checkout:ro" "$system" \
              /checkout/deploy/package/try.sh /checkout/unpacked/bin/watershed
          done
      - name: The Debian package
        run: |
          docker run --rm --network none --volume "$PWD:/checkout:ro" ubuntu:22.04 \
            sh -c 'dpkg --install /checkout/packages/*.deb && /checkout/deploy/package/try.sh watershed'
      - name: The image
        run: |
          docker load --input packages/*.oci.tar
          deploy/package/try.sh docker run --rm --network host --env WATERSHED_ENDPOINT "watershed:${GITHUB_REF_NAME#v}"

  macos:
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: command -v gtar || brew install gnu-tar
      - run: cargo fetch --locked
      - run: cargo xtask dist
      - name: Try the archive
        run: |
          mkdir unpacked
          tar -xzf target/packages/watershed-*-macos.tar.gz --strip-components=1 -C unpacked
          deploy/package/try.sh unpacked/bin/watershed
      - uses: actions/upload-artifact@v4
        with:
          name: macos
          path: target/packages

  publish:
    needs: [test, try-linux, macos]
    runs-on: ubuntu-latest
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: built
      - name: Collect the files
        run: |
          mkdir packages
          for folder in built/*; do
            (cd "$folder" && sha256sum --check SHA256SUMS && cp watershed* ../../packages)
          done
          cd packages && sha256sum watershed* >SHA256SUMS
      - name: Publish the image
        env:
          IMAGE: ${{ vars.IMAGE }}
        run: |
          version=${GITHUB_REF_NAME#v}
          image=${IMAGE:?set the variable IMAGE of the repository}:$version
          echo "$GH_TOKEN" | docker login "${IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin
          for arch in x86_64 aarch64; do
            docker load --input "packages/watershed-$version-$arch-linux.oci.tar"
            docker tag "watershed:$version" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-x86_64" "$image-aarch64"
      - name: Draft the release
        run: |
          awk -v title="## ${GITHUB_REF_NAME#v}" '/^## / { is_in = $0 == title; next } is_in' CHANGELOG.md >notes.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md packages/*
