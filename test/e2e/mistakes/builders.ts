// SPDX-License-Identifier: Apache-2.0
/** Commands and object builders for the scenarios of operator mistakes. */
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import type { AdminShellFixture } from './fixture.ts'

export const STATUS_COMMAND = 'kubectl metallb status'
export const DOCTOR_COMMAND = 'kubectl metallb doctor'
export const KUBECTL_METALLB_SYSTEM = 'kubectl -n metallb-system'
export const POOL_ANNOTATION = 'metallb.io/address-pool'
export const IPS_ANNOTATION = 'metallb.io/loadBalancerIPs'
export const SHARING_KEY_ANNOTATION = 'metallb.io/allow-shared-ip'
export const EXCLUDE_LABEL = 'node.kubernetes.io/exclude-from-external-load-balancers'

export const formatLanRange = (first: number, last: number) => `192.168.1.${first}-192.168.1.${last}`
export const buildPool = (name: string, range: string, autoAssign = false) => {
  return buildMetallbObject('IPAddressPool', name, { addresses: [range], autoAssign })
}
export const buildL2Advertisement = (name: string, spec = {}) =>
  buildMetallbObject('L2Advertisement', name, { ipAddressPools: [name], ...spec })
export const buildPeer = (name: string, number: number, spec = {}) => {
  return buildMetallbObject(
    'BGPPeer',
    name,
    { myASN: 64500, peerASN: 64501, peerAddress: `192.168.1.${number}`, ...spec },
    'v1beta2',
  )
}

/** Builds a LoadBalancer Service for the web server Pods, which listen on port 8080. */
export function buildService(name: string, annotations = {}, spec = {}, metadata = {}): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', annotations, ...metadata },
    spec: { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }], ...spec },
  }
}

export function buildPod(name: string, image: string, spec = {}): object {
  const metadata = { name, namespace: 'default', labels: { app: name } }
  const containers = [{ name, image, imagePullPolicy: 'IfNotPresent' }]
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers, dnsPolicy: 'Default', ...spec } }
}

/** Applies a pool, its L2Advertisement, and `count` Services named `NAME-1`… that use it. Returns their addresses. */
export async function applyPoolWithServices(
  admin: AdminShellFixture,
  name: string,
  range: string,
  count = 1,
): Promise<readonly string[]> {
  const names = Array.from({ length: count }, (_, at) => `${name}-${at + 1}`)
  await admin.apply(
    buildPool(name, range),
    buildL2Advertisement(name),
    ...names.map((item) => buildService(item, { [POOL_ANNOTATION]: name })),
  )
  return await admin.waitForAddresses(...names)
}

/** Applies the pool `lan`, from which the Service `web` has its address, and retries while no webhook is reachable. */
export async function applyLanPool(admin: AdminShellFixture): Promise<void> {
  const items = [buildPool('lan', formatLanRange(220, 250), true), buildL2Advertisement('lan')]
  await admin.waitForOutput(
    `echo '${JSON.stringify({ apiVersion: 'v1', kind: 'List', items })}' | kubectl apply -f - && echo accepted`,
    / accepted $/,
  )
}
