// SPDX-License-Identifier: Apache-2.0
import { defineFastPathFuzzTests } from './fast-path-harness.ts'

/** Commands that add the addresses over which the BFD sessions talk to each other. */
const ADDRESSES = [1, 2, 3, 4, 5, 6, 7, 8].map((host) => `addr add fd00::${host}/128 dev lo nodad`)

defineFastPathFuzzTests({
  name: 'bfd-fast-path',
  files: /^(bfd.*|packet-socket|heartbeat|siphash|thread|time-slice)\./,
  network: ['link set lo up', ...ADDRESSES],
})
