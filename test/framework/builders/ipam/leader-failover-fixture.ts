// SPDX-License-Identifier: Apache-2.0
/** Sets up two controller replicas on one in-memory API server, for the tests of a change of leader. */

import { Controller } from '../../../../src/controller/controller.ts'
import { parseServiceStatus } from '../../../../src/ipam/service-status.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import type { MemoryApiServer } from '../../fake/memory-api-server.ts'

export const POOL_SIZE = 8
const buildMetadata = (name: string, namespace: string) => ({ name, namespace, labels: {}, annotations: {} })
export const POOL: KubeObject = {
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: buildMetadata('a', 'metallb-system'),
  spec: { addresses: [`192.0.2.10-192.0.2.${9 + POOL_SIZE}`] },
}
export const buildService = (name: string, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: buildMetadata(name, 'default'),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
})

export const createController = (options: ConstructorParameters<typeof Controller>[0]) => new Controller(options)

export const waitTicks = async (count: number) => {
  for (let left = count; left > 0; left--) await new Promise(setImmediate)
}

export function readAssignments(api: MemoryApiServer): Map<string, string> {
  const services = [...api.objects.values()].filter(({ kind }) => kind === 'Service')
  return new Map(services.map((object) => [object.metadata.name, parseServiceStatus(object).ips.join()]))
}
