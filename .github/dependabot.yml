# SPDX-License-Identifier: Apache-2.0
# The cooldown gives others time to notice a compromised release. It does not delay security updates.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: npm
    directories: [/, /site]
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      # The images of both architectures must contain the same Node.
      node: {patterns: ["node-linux-*"]}
      development: {dependency-type: development, update-types: [minor, patch]}
    ignore:
      # A new major version of Node is chosen by hand (docs/dev/design/build.md#the-pinned-node).
      - {dependency-name: "node-linux-*", update-types: ["version-update:semver-major"]}
      - {dependency-name: "@types/node", update-types: ["version-update:semver-major"]}

  # The tools of a release. The other Go modules pin the versions that the documentation lists as tested.
  - package-ecosystem: gomod
    directories: [/tools/third-party/actionlint, /tools/third-party/cosign, /tools/third-party/krew]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    # go.mod marks tools as indirect dependencies, which Dependabot would otherwise skip.
    allow:
      - {dependency-name: github.com/rhysd/actionlint, dependency-type: all}
      - {dependency-name: github.com/sigstore/cosign/v3, dependency-type: all}
      - {dependency-name: sigs.k8s.io/krew, dependency-type: all}
