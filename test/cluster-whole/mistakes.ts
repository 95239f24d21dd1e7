// SPDX-License-Identifier: Apache-2.0
/** Types and object builders for the tables of operator mistakes. */
import { metallb } from '../../lab/cluster/objects.ts'
import type { Desk } from './mistakes-desk.ts'

export type Mistake = Readonly<{
  name: string
  /** Makes the mistake and returns the output of the last command. */
  make: (desk: Desk) => Promise<unknown>
  /** The command that diagnoses the mistake. By default, the command that made the mistake reports it. */
  by?: string
  /** Pattern for the reported cause and its remediation. */
  says: RegExp
  /**
   * Pattern that `status`, `doctor` and `explain` must all print while the mistake persists. It defaults to
   * `expectedOutput` if `status` diagnoses the mistake.
   */
  lasts?: RegExp
  /** The Service to run `explain` on. */
  service?: string
  /** Runs additional assertions. */
  afterwards?: (desk: Desk) => Promise<unknown>
  mend?: (desk: Desk) => Promise<unknown>
}>

/** Operator mistakes grouped into named rounds, in execution order. The mistakes of one round run concurrently. */
export type Rounds = Readonly<Record<string, readonly Mistake[]>>

export const STATUS = 'kubectl metallb status'
export const OURS = 'kubectl -n metallb-system'
export const POOL = 'metallb.io/address-pool'
export const ADDRESS = 'metallb.io/loadBalancerIPs'
export const KEY = 'metallb.io/allow-shared-ip'
export const EXCLUDE = 'node.kubernetes.io/exclude-from-external-load-balancers'

export const lan = (first: number, last: number) => `192.168.1.${first}-192.168.1.${last}`
export const pool = (name: string, range: string, autoAssign = false) => {
  return metallb('IPAddressPool', name, { addresses: [range], autoAssign })
}
export const layer2 = (name: string, spec = {}) => metallb('L2Advertisement', name, { ipAddressPools: [name], ...spec })
export const peer = (name: string, number: number, spec = {}) => {
  return metallb(
    'BGPPeer',
    name,
    { myASN: 64500, peerASN: 64501, peerAddress: `192.168.1.${number}`, ...spec },
    'v1beta2',
  )
}

/** Builds a LoadBalancer Service for the web server Pods, which listen on port 8080. */
export function service(name: string, annotations = {}, spec = {}, metadata = {}): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default', annotations, ...metadata },
    spec: { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 80, targetPort: 8080 }], ...spec },
  }
}

export function pod(name: string, image: string, spec = {}): object {
  const metadata = { name, namespace: 'default', labels: { app: name } }
  const containers = [{ name, image, imagePullPolicy: 'IfNotPresent' }]
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers, dnsPolicy: 'Default', ...spec } }
}

/** Applies a pool, its L2Advertisement, and `count` Services named `NAME-1`… that use it. Returns their addresses. */
export async function serve(desk: Desk, name: string, range: string, count = 1): Promise<readonly string[]> {
  const names = Array.from({ length: count }, (_, at) => `${name}-${at + 1}`)
  await desk.apply(pool(name, range), layer2(name), ...names.map((one) => service(one, { [POOL]: name })))
  return await desk.addresses(...names)
}

export const remove = (services: string, objects = '') => {
  return async (desk: Desk) => {
    await desk.type(`${services && `kubectl delete service ${services};`} ${objects && `${OURS} delete ${objects}`}`)
  }
}
