// SPDX-License-Identifier: Apache-2.0
import type { BgpAdvertisement, L2Advertisement } from '../advertisement/advertisement.ts'
import type { Node } from '../node/node.ts'
import type { Peer } from '../peer/peer.ts'
import type { Pool } from '../pool/pool.ts'
import type { PoolIndex } from '../pool/pool-index.ts'

/** A validated MetalLB configuration. It is consistent, and all pool and node selectors are resolved. */
export type ConfigModel = Readonly<{
  /** Active pools sorted by name, which breaks ties. */
  pools: readonly Pool[]
  poolIndex: PoolIndex
  /** Latest specs of the pools whose changes are not applied because some pool has an error. */
  pendingPools: readonly Pool[]
  l2ByPool: ReadonlyMap<string, readonly L2Advertisement[]>
  bgpByPool: ReadonlyMap<string, readonly BgpAdvertisement[]>
  /** BGP peers sorted by name. */
  peers: readonly Peer[]
  nodes: ReadonlyMap<string, Node>
}>
