// SPDX-License-Identifier: Apache-2.0
/** Defines router hosts that forward traffic over all equal-cost paths (ECMP). */

import { ECMP_HASH_SYSCTLS } from '../netns/ecmp-hash.ts'
import type { HostConfig } from '../netns/netns-host.ts'

/** Additional BIRD configuration that installs the learned routes in the kernel as ECMP routes. */
export const BIRD_ECMP_CONFIG = ['protocol kernel { merge paths on limit 8; ipv4 { export all; import none; }; }']

/** Returns the network settings of the host `router-N`, where N is `index` + 1. */
export function buildRouterHostPlan(address: string, index: number): HostConfig {
  const settings = {
    ip_forward: 1,
    ...ECMP_HASH_SYSCTLS,
    'conf/all/send_redirects': 0,
    'conf/eth0/send_redirects': 0,
  }
  return {
    name: `router-${index + 1}`,
    address,
    mac: `02:00:00:00:02:0${index + 1}`,
    loopbackAddresses: [],
    routes: [],
    sysctls: settings,
  }
}
