// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { METALLB_MAIN } from '../../../test/framework/metallb-main.ts'

const ROOT = join(import.meta.dirname, '../../..')

function runPrefixList(args: readonly string[], objects: readonly object[] = []) {
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects })
  const argv = [METALLB_MAIN, 'prefix-list', ...args]
  return spawnSync(process.execPath, argv, { cwd: ROOT, input, encoding: 'utf8' })
}

function buildObject(kind: string, spec: object): object {
  const metadata = { name: 'lan', namespace: 'metallb-system' }
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata, spec }
}

test('metallb prefix-list reads pools from stdin and prints a BIRD prefix set', () => {
  const { status, stdout } = runPrefixList(
    ['-', '-o', 'bird'],
    [buildObject('IPAddressPool', { addresses: ['192.0.2.0/28'] })],
  )
  assert.deepEqual([status, stdout], [0, 'define metallb_ipv4 = [\n  192.0.2.0/28{32,32}\n];\n'])
})

test('metallb prefix-list accepts a pool that is repeated unchanged', () => {
  const pool = buildObject('IPAddressPool', { addresses: ['192.0.2.0/28'] })
  assert.equal(runPrefixList(['-'], [pool, pool]).status, 0)
})

/** These inputs must fail, because an incomplete list would make routers reject addresses that are in use. */
const ERROR_CASES: readonly Readonly<{ name: string; objects: readonly object[]; expected: RegExp }>[] = [
  { name: 'manifests without a pool', objects: [], expected: /no IPAddressPool found/ },
  {
    name: 'an invalid pool',
    objects: [buildObject('IPAddressPool', { addresses: ['192.0.2.0/28', '192.0.2.300/32'] })],
    expected: /^error: IPAddressPool lan spec.addresses\[1\]: .* \(run "metallb check" to list all problems\)\n$/,
  },
  {
    name: 'pools that no BGPAdvertisement selects',
    objects: [
      buildObject('IPAddressPool', { addresses: ['192.0.2.0/28'] }),
      buildObject('BGPAdvertisement', { ipAddressPools: ['wan'] }),
    ],
    expected: /none of the BGPAdvertisements/,
  },
]
for (const { name, objects, expected } of ERROR_CASES) {
  test(`metallb prefix-list exits with 2 and prints no list for ${name}`, () => {
    const { status, stdout, stderr } = runPrefixList(['-'], objects)
    assert.deepEqual([status, stdout], [2, ''])
    assert.match(stderr, expected)
  })
}
