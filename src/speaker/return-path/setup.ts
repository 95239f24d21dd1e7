// SPDX-License-Identifier: Apache-2.0
import { listPermanentNeighbors } from '../../os/neighbors.ts'
import { openNeighborReplySocket } from '../../os/packet-sockets.ts'
import { hasStrictRpFilter } from '../../os/procfs.ts'
import { lookUpDefaultRoute } from '../../os/routes.ts'
import { ReturnPath, type ReturnPathOptions } from './feature.ts'
import type { ReturnPathKernel } from './gateway.ts'

/** Creates the return path feature on this host's kernel. It opens no socket until a pool has a gateway. */
export function createReturnPath(options: Omit<ReturnPathOptions, 'kernel' | 'openSocket'>): ReturnPath {
  const kernel: ReturnPathKernel = {
    isStrict: hasStrictRpFilter,
    lookUpDefaultRoute: (family) => lookUpDefaultRoute(family, options.links.list()),
    listPermanentNeighbors,
  }
  return new ReturnPath({ ...options, kernel, openSocket: openNeighborReplySocket })
}
