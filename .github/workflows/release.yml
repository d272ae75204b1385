# A pushed tag, such as v0.8.0, publishes the package. Started by hand, this only rehearses. CONTRIBUTING.md has the set-up.
name: release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # This job runs the code of other packages, so it gets no right to publish.
  pack:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          check-latest: true
      - name: Compare the tag with the version
        if: github.event_name == 'push'
        run: |
          expected="v$(node -p 'require("./package.json").version')"
          if [ "$GITHUB_REF_NAME" != "$expected" ]; then
            echo "The tag is $GITHUB_REF_NAME, but package.json needs $expected. Delete the tag, and push the right one." >&2
            exit 1
          fi
      - run: npm run package:check
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: build/cardumen-*.tgz
          if-no-files-found: error

  publish:
    needs: pack
    runs-on: ubuntu-latest
    timeout-minutes: 10
    permissions:
      id-token: write # signs the provenance
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          check-latest: true
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@v8
        with:
          name: package
      - name: Publish
        run: npm publish ./cardumen-*.tgz --provenance --access public --dry-run="$IS_REHEARSAL"
        env:
          IS_REHEARSAL: ${{ github.event_name != 'push' }}
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
