// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { bgp, endpoints, globalService, l2, peer, pool, service } from '../../../../test/worlds/build.ts'
import { simulateArguments } from '../../../../test/worlds/simulate.ts'
import { answer } from './main.ts'

const CONTRACT = join(import.meta.dirname, '../../../../test/worlds/contract')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-table-'))
after(() => rmSync(scratch, { recursive: true }))

async function table(...args: readonly string[]): Promise<string> {
  const { pieces } = await answer(...simulateArguments([...args, '-o', 'table']))
  return [...pieces].join('')
}

test('simulate -o table starts with the changes made by a --then step', async () => {
  const text = await table(join(CONTRACT, 'steps.yaml'), '--then', '--delete', 'Service/default/first')
  const [changes, services, pools] = text.split('\n\n')
  assert.deepEqual(changes?.split('\n'), [
    'CHANGES',
    '  SERVICE        WHAT     BEFORE     AFTER',
    '  default/first  address  192.0.2.1  (no Service)',
    '  default/waits  address  none       192.0.2.1',
    '  default/waits  l2Node   none       192.0.2.1 on node-1',
  ])
  assert.match(services ?? '', /^SERVICES\n.*\n {2}default\/waits {2}192\.0\.2\.1 {2}a {5}layer 2: node-1$/)
  assert.match(pools ?? '', /^POOLS\n.*\n {2}a {5}1 of 1/)
})

test('simulate -o table shows problems, allocation errors, BGP routes and Layer 2 nodes', async () => {
  const invalid = await table(join(CONTRACT, 'invalid.yaml'))
  assert.match(invalid, /error .*invalid\.yaml:13 BGPPeer tor spec\.bfdProfile: .* \(unknownBfdProfile\)/)
  assert.match(invalid, /HELD BACK\n {2}nothing is announced by BGP, because of an error\n/)
  const full = await table(join(CONTRACT, 'allocation.yaml'))
  assert.match(full, /refused +poolExhausted: no available IPs/)
  assert.match(full, /1 of more than can be used/)
  const announced = await table(join(CONTRACT, 'announcing.yaml'))
  assert.match(
    announced,
    /bgp: 192\.0\.2\.0\/28 to tor \(med 7, prepend 64500 64500\) from n1; 192\.0\.2\.5\/32 to tor/,
  )
  assert.match(announced, /layer 2: n2 on eth0, eth1/)
})

test('simulate -o table never prints escape sequences from a manifest', async () => {
  const file = join(scratch, 'hostile.yaml')
  writeFileSync(file, 'apiVersion: "x\\e[31m/v1"\nkind: "Red\\e[31m"\nmetadata: { name: a }\n')
  const text = await table(file)
  assert.match(text, /Not looked at/)
  assert.ok(!text.includes('\u001b'))
})

test('simulate -o table shows the announcing node as unknown without EndpointSlices, unless no advertisement applies', async () => {
  const file = join(scratch, 'repository.yaml')
  const objects = pool('a', '192.0.2.0/28') + service('web')
  const announced = async (...advertisements: readonly string[]): Promise<string | undefined> => {
    writeFileSync(file, [objects, ...advertisements].join(''))
    return /default\/web .*  a  +(.*)/.exec(await table(file))?.[1]
  }
  const unknown = 'not known, as there is no EndpointSlice in these files'
  assert.deepEqual(await announced(l2()), unknown)
  assert.deepEqual(await announced(bgp(), peer()), unknown)
  const nobody = 'by nobody: bgp notOwner, layer2 notOwner'
  assert.deepEqual(await announced(), nobody)
  assert.deepEqual(await announced(l2(), endpoints('other', 'node-1')), nobody)
})

test('simulate -o table shows the address that a GlobalService assigns, and Layer 2 announcement after its deletion', async () => {
  const file = join(scratch, 'global.yaml')
  const objects = pool('a', '192.0.2.0/28') + service('web') + endpoints('web', 'node-1') + l2() + bgp() + peer()
  writeFileSync(file, objects + globalService('web', 'address: 192.0.2.9'))
  const [, row = '', next = ''] = (await table(file)).split('\n').slice(1)
  assert.match(row, /default\/web {2}192\.0\.2\.9 {2}a {5}bgp: 192\.0\.2\.9\/32 to p from node-1$/)
  assert.match(next, /^ +GlobalService default\/web shares 192\.0\.2\.9 with other clusters$/)
  const later = await table(file, '--then', '--delete', 'GlobalService/default/web')
  assert.match(later, /default\/web +192\.0\.2\.9 +a +layer 2: node-1/)
  writeFileSync(file, objects + globalService('web', 'address: web'))
  const invalid = await table(file)
  assert.match(invalid, /error .*GlobalService web spec\.address: .* \(schema\)/)
  assert.match(invalid, /default\/web {2}192\.0\.2\.0 /)
  assert.doesNotMatch(invalid, /HELD BACK/)
})

test('simulate -o table reports a pool with template placeholders as skipped rather than missing', async () => {
  const file = join(scratch, 'placeholder.yaml')
  const asking = service('asking', '', ', annotations: { metallb.io/address-pool: a }')
  writeFileSync(file, pool('a', '"${RANGE}"') + l2('ipAddressPools: [a]') + service('web') + asking)
  const text = await table(file)
  assert.doesNotMatch(text, /there is no IPAddressPool|create one/)
  const why = 'IPAddressPool a was passed over, as values in it are filled in later; fill them in first'
  assert.match(text, new RegExp(`default/web .* noPools: ${why}\n`))
})
