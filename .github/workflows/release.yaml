name: test and release

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    env:
      OVNLOOM_CACHE: /cache  # the sandbox mounts overlays, which cannot stand on the container's own
      OVNLOOM_TESTS: ${{ github.ref_type == 'tag' && 'full' || '' }}
    steps:
      - run: apt-get update && apt-get install -y git ca-certificates && git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: .ci/run

  release:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-24.04
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    permissions: {contents: write, packages: write}
    defaults: {run: {shell: bash}}
    env:
      OVNLOOM_CACHE: /cache
    steps:
      - run: |
          apt-get update && apt-get install -y git ca-certificates gh qemu-user-static binfmt-support arch-test
          update-binfmts --enable qemu-aarch64
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
      - run: ./loom release --registry "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          STORAGE_DRIVER: vfs
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
          buildah manifest create ovnloom
          for image in dist/*.oci.tar; do buildah manifest add ovnloom "oci-archive:$image"; done
          buildah manifest push --all ovnloom "docker://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/ovnloom:${GITHUB_REF_NAME#v}"
          awk '/^## /{ n++; next } n == 1' CHANGELOG.md | gh release create "$GITHUB_REF_NAME" --notes-file - dist/*
