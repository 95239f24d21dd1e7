// SPDX-License-Identifier: Apache-2.0

import { listPermanentNeighbors } from '../../../os/neighbors.ts'
import { openNeighborReplySocket } from '../../../os/packet-sockets.ts'
import { hasStrictRpFilter } from '../../../os/procfs.ts'
import { lookUpDefaultRoute } from '../../../os/routes.ts'
import type { SpeakerContext } from '../../../speaker/feature.ts'
import { ReturnPath } from './feature.ts'
import type { ReturnPathKernel } from './gateway.ts'

/** Sets up the return path on this host's kernel. It opens no socket until a pool has a gateway. */
export function setUpReturnPath(context: SpeakerContext): void {
  const kernel: ReturnPathKernel = {
    isStrict: hasStrictRpFilter,
    lookUpDefaultRoute: (family) => lookUpDefaultRoute(family, context.links.list()),
    listPermanentNeighbors,
  }
  const options = { ...context, kernel, openSocket: openNeighborReplySocket }
  const returnPath = context.nftables?.add((agent) => new ReturnPath({ ...options, agent }))
  if (!returnPath) return

  context.extensions.gateways = {
    list: () => returnPath.listGateways(),
    findLink: (ip) => returnPath.findRoute(ip)?.interfaceName ?? null,
  }
}
