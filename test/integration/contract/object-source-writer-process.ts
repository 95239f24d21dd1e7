// SPDX-License-Identifier: Apache-2.0
/**
 * Child process that performs only a controller's writes. Tests use it to kill a writer or to hold the directory lock.
 */
import { writeSync } from 'node:fs'
import { createLog } from '../../../src/lib/log.ts'
import { createDirectoryStore } from '../../../src/manifests/store/directory-store.ts'

const [dir = '', first = '0', serviceCount = '0'] = process.argv.slice(2)
const directory = createDirectoryStore(dir, { namespace: 'metallb-system', log: createLog('none'), role: 'controller' })
await directory.start({ onEvents: () => {}, onProblems: () => {} })
writeSync(1, 'ready\n')

// Each printed line confirms a completed writeStatus() call. With no Services, the process only holds the lock.
for (let sequence = Number(first); Number(serviceCount) > 0; sequence++) {
  const object = { kind: 'Service', namespace: 'default', name: `svc-${sequence % Number(serviceCount)}` }
  const status = { loadBalancer: { ingress: [{ ip: `192.0.2.${sequence % Number(serviceCount)}` }] }, turn: sequence }
  await directory.writeStatus({ object, status, annotations: { 'metallb.io/ip-allocated-from-pool': 'a' } })
  writeSync(1, `${object.name} ${sequence}\n`)
  await directory.writeEvent({ object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
}
setInterval(() => {}, 60_000)
