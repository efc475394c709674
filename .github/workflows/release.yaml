name: test and release

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:  # the full tier, without a release

permissions:
  contents: read

jobs:
  test:
    if: github.ref_type != 'tag' && github.event_name != 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    env:
      OVNLOOM_CACHE: /cache  # the sandbox mounts overlays, which cannot stand on the container's own
    steps:
      - run: apt-get update && apt-get install -y git ca-certificates && git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: .ci/run

  parts:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    outputs: {names: "${{ steps.list.outputs.names }}"}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: |
          names=$(./loom parts --names)
          echo "names=$names" >>"$GITHUB_OUTPUT"

  build:  # once: the tests start the image that is published
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    defaults: {run: {shell: bash}}
    env:
      OVNLOOM_CACHE: /cache
    steps:
      - run: |
          apt-get update && apt-get install -y git ca-certificates qemu-user-static binfmt-support arch-test
          update-binfmts --enable qemu-aarch64
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: ./loom release --registry "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: dist, compression-level: 0}

  full:
    needs: [parts, build]
    strategy:
      fail-fast: false
      matrix: {part: "${{ fromJSON(needs.parts.outputs.names) }}"}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    defaults: {run: {shell: bash}}
    env:
      OVNLOOM_CACHE: /cache
      PART: ${{ matrix.part }}
    steps:
      - run: apt-get update && apt-get install -y git ca-certificates curl && git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0}  # upgrade tests build earlier commits
      - name: Fetch Kube-OVN, Multus and KubeVirt
        if: startsWith(matrix.part, 'takeover') || contains(fromJSON('["kubevirt", "harvester", "cozystack"]'), matrix.part)
        env: {BUNDLE: "${{ vars.KUBE_OVN_BUNDLE }}"}
        run: |
          mkdir /cache/kube-ovn
          curl -fsSL "${BUNDLE:?set the repository variable KUBE_OVN_BUNDLE (docs/testing.md)}" | tar -x -C /cache/kube-ovn
          {
            echo OVNLOOM_KUBE_OVN_CHART=/cache/kube-ovn/chart
            echo "OVNLOOM_KUBE_OVN_IMAGES=$(find /cache/kube-ovn/images -type f | paste -sd:)"
            echo OVNLOOM_MULTUS=/cache/kube-ovn/multus
            echo OVNLOOM_KUBEVIRT=/cache/kube-ovn/kubevirt
          } >>"$GITHUB_ENV"
      - uses: actions/download-artifact@v4
        with: {name: dist, path: /cache/dist}
      - run: OVNLOOM_IMAGE=$(echo /cache/dist/*-amd64.oci.tar) ./loom test full "$PART"
      - uses: actions/upload-artifact@v4
        if: always()
        with: {name: "result-${{ matrix.part }}", path: /cache/results, overwrite: true}

  release:
    if: github.ref_type == 'tag'
    needs: full
    runs-on: ubuntu-24.04
    container: {image: "debian:12", options: --privileged --init, volumes: ["/mnt/cache:/cache"]}
    permissions: {contents: write, packages: write}
    defaults: {run: {shell: bash}}
    env:
      OVNLOOM_CACHE: /cache
    steps:
      - run: |
          apt-get update && apt-get install -y git ca-certificates gh buildah
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v4
        with: {pattern: "result-*", path: /cache/results, merge-multiple: true}
      - name: Check that all parts have passed on this commit
        run: ./loom parts
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
      - uses: actions/download-artifact@v4
        with: {name: dist, path: dist}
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

  site:
    needs: release
    runs-on: ubuntu-24.04
    permissions: {contents: read, pages: read}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: pages
        uses: actions/configure-pages@v5
      - run: ./loom docs --url "$SITE_URL/" --source-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
        env: {SITE_URL: "${{ steps.pages.outputs.base_url }}"}
      - uses: actions/upload-pages-artifact@v4
        with: {path: build/site}

  publish-site:  # apart from the build, so that the site's tools run without the right to publish
    needs: site
    runs-on: ubuntu-24.04
    permissions: {pages: write, id-token: write}
    environment: {name: github-pages, url: "${{ steps.deployment.outputs.page_url }}"}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v4
