// SPDX-License-Identifier: Apache-2.0
/**
 * Baseline for event processing cost: watches Services and EndpointSlices at the given URL and only parses each event.
 */
import { once } from 'node:events'
import { get } from 'node:https'
import { createInterface } from 'node:readline'

for (const plural of ['services', 'endpointslices']) {
  const [input] = await once(get(`${process.argv[2]}/${plural}?watch=1`, { rejectUnauthorized: false }), 'response')
  createInterface({ input }).on('line', (line) => JSON.parse(line))
}
process.stdout.write('ready\n')
