// SPDX-License-Identifier: Apache-2.0
import { defineFastPathFuzzTests } from './fast-path-harness.ts'

const VETH_COMMANDS = [0, 1].flatMap((index) => [
  `link add near${index} type veth peer name far${index}`,
  `link set near${index} up`,
  `link set far${index} up`,
])

defineFastPathFuzzTests({
  name: 'neighbor-fast-path',
  files: /^(neighbor.*|arp|ndp|packet-socket|heartbeat|thread|time-slice)\./,
  network: VETH_COMMANDS,
})
