# Builds and publishes a release when a maintainer pushes its tag, such as v0.2.0. See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yml

  # The long run takes longer than a job may, so its recorded results are checked.
  evidence:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: rustup toolchain install
      - run: cargo xtask release --check
      - run: cargo xtask deny

  # Archives and Debian packages.
  files:
    needs: evidence
    strategy:
      matrix:
        include:
          - { architecture: x86_64, runner: ubuntu-24.04 }
          - { architecture: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 360
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      DEBFULLNAME: ${{ vars.DEBFULLNAME }}
      DEBEMAIL: ${{ vars.DEBEMAIL }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup toolchain install && rustup component add llvm-tools
      - run: cargo xtask dist --architecture "$ARCHITECTURE" --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: files-${{ matrix.architecture }}
          path: target/publish
          if-no-files-found: error

  # The image takes its libraries from the distribution on which it is assembled, and is tested with Debian's.
  image:
    needs: files
    strategy:
      matrix:
        include:
          - { architecture: x86_64, platform: amd64, runner: ubuntu-24.04 }
          - { architecture: aarch64, platform: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    container: rust:1.100-bookworm
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: files-${{ matrix.architecture }}
          path: target/publish
      - run: git config --global safe.directory "$PWD" && rustup toolchain install && apt-get update
      - run: tar --extract --strip-components=1 --directory target/publish --file target/publish/ottla-*.tar.gz
      - run: cargo xtask image --ottla target/publish/ottla
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: image-${{ matrix.platform }}
          path: target/image/ottla.tar
          if-no-files-found: error
      # The GNU licences of the image's shell and libraries require that their source code is offered with it.
      - name: Download the source code of the image's Debian packages
        run: |
          sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources
          apt-get update
          packaging/container/sources target/image/files "target/image/ottla-image-sources-${{ matrix.platform }}.tar"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: sources-${{ matrix.platform }}
          path: target/image/ottla-image-sources-*.tar
          if-no-files-found: error

  publish:
    needs: [tests, evidence, files, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      # Each artifact gets a folder with its name.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
      - name: Start a node from the image
        run: |
          docker load --input image-amd64/ottla.tar
          docker run --detach --name node "ottla:${GITHUB_REF_NAME#v}"
          docker exec node ottla topics --create --topic hello --timeout 60s
      - name: Publish the image for both architectures
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}"
          version="${GITHUB_REF_NAME#v}"
          echo "$GH_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          for architecture in amd64 arm64; do
            skopeo copy "oci-archive:image-$architecture/ottla.tar" "docker://$image:$version-$architecture"
          done
          docker buildx imagetools create --tag "$image:$version" --tag "$image:latest" "$image:$version-amd64" "$image:$version-arm64"
      - name: Publish the files
        run: |
          # Both lists have the sum of install.sh.
          sort --unique files-*/SHA256SUMS > SHA256SUMS
          notes="See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "$notes" SHA256SUMS files-x86_64/install.sh files-*/ottla* sources-*/*.tar
