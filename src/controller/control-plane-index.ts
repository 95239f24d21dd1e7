// SPDX-License-Identifier: Apache-2.0
/** Learns the VIPs of the API server from the control-plane speakers' Pods and from --control-plane-address. */
import { isDeepStrictEqual } from 'node:util'
import type { ControlPlaneAddress } from '../ipam/infrastructure-addresses.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import { compareStrings } from '../lib/compare.ts'
import { getObjectKey, type ObjectWatchEvent } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { MAX_CONTROL_PLANE_NODES, MAX_CONTROL_PLANE_VIPS } from '../model/node/control-plane.ts'
import { type ControlPlanePod, parseControlPlanePod } from '../model/node/control-plane-pod.ts'
import { isControlPlaneNode } from '../model/node/node.ts'
import { formatIp, parseIp } from '../net/ip.ts'

/** Time for which a VIP stays reserved after its last Pod is gone, which covers restarts and rollouts. */
export const VIP_RETENTION_MS = 600_000

/** A VIP with at most one Pod for each node. */
export type ControlPlaneVip = ControlPlaneAddress & Readonly<{ pods: readonly ControlPlanePod[] }>

type Options = Readonly<{ namespace: string; controlPlaneAddress?: string; clock: Clock; log: Log; onChange(): void }>
type Nodes = Pick<ConfigModel, 'nodes'> | null

/** Caches the control-plane speakers' Pods. `onChange` is called when the VIPs change without a watch event. */
export class ControlPlaneIndex {
  readonly #options: Options
  /** The address from --control-plane-address, if there is a valid one. */
  readonly #configured: readonly string[]
  readonly #pods = new Map<string, ControlPlanePod>()
  /** The expiry timers of the VIPs that stay reserved after a Pod has stopped using them, keyed by address. */
  readonly #retained = new Map<string, Timer>()
  #vips: readonly ControlPlaneVip[] = []
  /** The model from which `#vips` was computed, or 'outdated' if the Pods or retained VIPs have changed since. */
  #vipsComputedFrom: Nodes | 'outdated' = 'outdated'

  constructor(options: Options) {
    const { controlPlaneAddress: text = '', log } = options

    const ip = parseIp(text)
    this.#options = options
    this.#configured = ip ? [formatIp(ip)] : []

    // A typo must not keep the controller from allocating.
    if (!ip && text !== '') {
      log.error(
        `ignoring --control-plane-address: ${JSON.stringify(text)} is not an IP address; correct the Helm value controlPlane.address`,
      )
    }
  }

  onEvent({ type, object }: ObjectWatchEvent): void {
    if (object.kind !== 'Pod') return

    const key = getObjectKey(object)
    const before = this.#pods.get(key)
    const pod = type === 'applied' ? parseControlPlanePod(object, this.#options.namespace) : null
    if (pod) this.#pods.set(key, pod)
    else this.#pods.delete(key)

    if (before && before.address !== pod?.address) this.#retain(before.address)
    this.#vipsComputedFrom = 'outdated'
  }

  /**
   * Returns the VIPs. The same array is returned until a VIP changes. Their number is limited, so they are taken in
   * order of trust: from the flag, from trusted Pods, from other Pods, and last those that are only retained.
   */
  list(model: Nodes): readonly ControlPlaneVip[] {
    if (model === this.#vipsComputedFrom) return this.#vips

    this.#vipsComputedFrom = model

    // A mirror Pod is trusted only on a control plane node, because a compromised worker can create mirror Pods. A
    // forged Pod must neither displace the real VIPs from the list nor take an address from a Service.
    const isTrusted = ({ isMirror, node }: ControlPlanePod) => !isMirror || isControlPlaneNode(model?.nodes.get(node))
    const podsByNodeName = [...this.#pods.values()].toSorted((a, b) => compareStrings(a.node, b.node))
    const pods = [...podsByNodeName.filter(isTrusted), ...podsByNodeName.filter((pod) => !isTrusted(pod))]

    const addresses = new Set([...this.#configured, ...pods.map(({ address }) => address), ...this.#retained.keys()])
    const vips = [...addresses].slice(0, MAX_CONTROL_PLANE_VIPS).map((address) => {
      const vipPods = pods.filter((pod) => pod.address === address)
      const scheduledPods = vipPods.filter((pod) => pod.node !== '')
      const byNode = new Map(scheduledPods.map((pod) => [pod.node, pod]))
      const isServing = vipPods.some((pod) => pod.isReady && isTrusted(pod))
      return { address, isServing, pods: [...byNode.values()].slice(0, MAX_CONTROL_PLANE_NODES) }
    })

    if (!isDeepStrictEqual(vips, this.#vips)) this.#vips = vips
    return this.#vips
  }

  close(): void {
    for (const timer of this.#retained.values()) timer.cancel()
  }

  /** Keeps a VIP reserved for VIP_RETENTION_MS from now, unless too many VIPs are retained already. */
  #retain(address: string): void {
    if (!this.#retained.has(address) && this.#retained.size >= MAX_CONTROL_PLANE_VIPS) return

    this.#retained.get(address)?.cancel()
    const timer = this.#options.clock.after(VIP_RETENTION_MS, () => {
      this.#retained.delete(address)
      this.#vipsComputedFrom = 'outdated'
      this.#options.onChange()
    })
    this.#retained.set(address, timer)
  }
}
