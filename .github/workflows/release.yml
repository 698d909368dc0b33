# See Specs/Development/Releasing.md#workflows.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
  release:
    needs: test
    environment: release
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: swift:6.3-bookworm
      # Buildah creates overlay mounts, which need an ordinary file system.
      options: --privileged --volume /var/lib/containers
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The portable archive contains this system's libraries, so they need the latest security fixes.
      - name: Install the tools
        run: |
          apt-get update
          apt-get upgrade -y
          apt-get install -y --no-install-recommends buildah dpkg-dev gh gnupg patchelf python3
        env:
          DEBIAN_FRONTEND: noninteractive
      # The build ends before the key arrives. The next steps still run the programs that it produced.
      - name: Build the programs
        run: Deploy/build server warbler-convert warblerd warbler
      - name: Check that the tag names the version
        run: test "v$(.build-server/warblerd --version | cut -d ' ' -f 2)" = "$GITHUB_REF_NAME"
      - name: Package and sign
        run: |
          export GNUPGHOME=/dev/shm/gnupg
          mkdir -m 700 "$GNUPGHOME"
          trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
          printenv SIGNING_KEY | gpg --batch --quiet --import
          unset SIGNING_KEY
          Deploy/package --key "$SIGNING_FINGERPRINT" --programs .build-server
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_FINGERPRINT: ${{ vars.SIGNING_FINGERPRINT }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
          BUILDAH_ISOLATION: chroot
      - name: Create a draft release
        run: gh release create "$GITHUB_REF_NAME" --draft --notes 'See Specs/Changelog.md.' .build-package/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
