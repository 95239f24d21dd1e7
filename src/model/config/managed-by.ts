// SPDX-License-Identifier: Apache-2.0
/** Recognizes the default pool and its L2Advertisement, which the controller creates from `--addresses`. */
import type { KubeObject } from '../../lib/kube-object.ts'

/** The label that marks the two objects as the controller's. The chart's admission policy checks it, too. */
export const MANAGED_BY = { key: 'app.kubernetes.io/managed-by', value: 'metallb-controller' } as const

/** Reports whether the controller recreates an object after its deletion, and restores the addresses of a pool. */
export function isManagedByController({ metadata }: KubeObject): boolean {
  return metadata.labels[MANAGED_BY.key] === MANAGED_BY.value
}
