// SPDX-License-Identifier: Apache-2.0
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../..')
const KUSTOMIZATION = `
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [metallb-ts/deploy/manifests]
images:
  - {name: localhost/metallb-ts/controller, newTag: v0.2.0-debug}
  - {name: localhost/metallb-ts/speaker, newTag: v0.2.0-debug}
patches: # lets the controller run ping without a capability
  - target: {kind: Deployment, name: controller}
    patch: |
      - op: add
        path: /spec/template/spec/securityContext/sysctls
        value: [{name: net.ipv4.ping_group_range, value: 65534 65534}]
`

/** Writes a kustomization that selects the debug images, and its manifests, into `directory`. Returns `directory`. */
export function writeDebugKustomization(directory: string): string {
  cpSync(join(ROOT, 'deploy/manifests'), join(directory, 'metallb-ts/deploy/manifests'), { recursive: true })
  writeFileSync(join(directory, 'kustomization.yaml'), KUSTOMIZATION)
  return directory
}
