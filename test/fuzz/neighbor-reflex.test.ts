// SPDX-License-Identifier: Apache-2.0
import { fuzzReflex } from './reflex.ts'

const WIRES = [0, 1].flatMap((wire) => [
  `link add near${wire} type veth peer name far${wire}`,
  `link set near${wire} up`,
  `link set far${wire} up`,
])

fuzzReflex({
  name: 'neighbor-reflex',
  files: /^(neighbor.*|arp|ndp|packet-socket|heartbeat|thread|time-slice)\./,
  network: WIRES,
})
