// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignHostnames } from './hostname-ownership.ts'

const DNS_CONFIG = { zones: ['lb.example.com', 'eu.lb.example.com'], nameServers: [{ cluster: 'a', ips: [] }] }

/**
 * Each case has a name, the creation time and hostnames of each GlobalService, the expected owners, and the expected
 * problem codes.
 */
const CASES: readonly Readonly<{
  name: string
  claims: Readonly<Record<string, readonly [number, string]>>
  expected: string
  codes: string
}>[] = [
  {
    name: 'assignHostnames assigns a hostname to the only GlobalService that claims it',
    claims: { 'd/x': [1, 'shop.lb.example.com'] },
    expected: 'shop.lb.example.com: d/x',
    codes: '',
  },
  {
    name: 'assignHostnames accepts the zone apex and a wildcard',
    claims: { 'd/x': [1, 'lb.example.com *.lb.example.com'] },
    expected: 'lb.example.com: d/x, *.lb.example.com: d/x',
    codes: '',
  },
  {
    name: 'assignHostnames puts a hostname in the most specific zone',
    claims: { 'd/x': [1, 'shop.eu.lb.example.com'] },
    expected: 'shop.eu.lb.example.com: d/x in eu',
    codes: '',
  },
  {
    name: 'assignHostnames gives a conflicting hostname to the older GlobalService',
    claims: { 'd/new': [2, 'shop.lb.example.com new.lb.example.com'], 'd/old': [1, 'shop.lb.example.com'] },
    expected: 'shop.lb.example.com: d/old, new.lb.example.com: d/new',
    codes: 'd/new hostnameConflict',
  },
  {
    name: 'assignHostnames breaks a tie in age by name',
    claims: { 'd/y': [1, 'shop.lb.example.com'], 'd/x': [1, 'shop.lb.example.com'] },
    expected: 'shop.lb.example.com: d/x',
    codes: 'd/y hostnameConflict',
  },
  {
    name: 'assignHostnames rejects the hostname of a name server',
    claims: { 'd/x': [1, 'ns-a.lb.example.com'] },
    expected: '',
    codes: 'd/x hostnameConflict',
  },
  {
    name: 'assignHostnames reports hostnames outside all zones and still assigns the others',
    claims: { 'd/x': [1, 'shop.example.com lb.example.com.org shop.lb.example.com'] },
    expected: 'shop.lb.example.com: d/x',
    codes: 'd/x hostnameInNoZone',
  },
]
for (const { name, claims, expected, codes } of CASES) {
  test(name, () => {
    const entries = Object.entries(claims).map(([key, [createdMs, hostnames]]) => {
      return [key, { createdMs, hostnames: hostnames.split(' ') }] as const
    })
    const { owners, problems } = assignHostnames(new Map(entries), DNS_CONFIG)
    const assignments = [...owners].flatMap(([zone, names]) =>
      [...names].map(([hostname, key]) => `${hostname}: ${key}${zone.startsWith('eu') ? ' in eu' : ''}`),
    )
    assert.equal(assignments.join(', '), expected)
    assert.equal([...problems].map(([key, { code }]) => `${key} ${code}`).join(', '), codes)
  })
}

test('every problem that assignHostnames reports for a GlobalService hostname includes a suggested fix', () => {
  const claims = new Map([
    ['d/new', { createdMs: 2, hostnames: ['shop.lb.example.com'] }],
    ['d/old', { createdMs: 1, hostnames: ['shop.lb.example.com'] }],
    ['d/out', { createdMs: 1, hostnames: ['shop.example.org'] }],
  ])
  const { problems } = assignHostnames(claims, DNS_CONFIG)
  assert.equal(
    problems.get('d/new')?.message,
    'GlobalService d/old is older and has shop.lb.example.com. Remove the name from one of the two.',
  )
  assert.equal(
    problems.get('d/out')?.message,
    'shop.example.org is not in any zone that the fleet DNS servers serve (lb.example.com, eu.lb.example.com). Choose a hostname in one of them, or add its zone to the chart value fleet.dns.zones.',
  )
})

test('a hostname conflict message does not reveal the name of a GlobalService in another namespace', () => {
  const claims = new Map([
    ['d/new', { createdMs: 2, hostnames: ['shop.lb.example.com'] }],
    ['dd/secret', { createdMs: 1, hostnames: ['shop.lb.example.com'] }],
  ])
  assert.equal(
    assignHostnames(claims, DNS_CONFIG).problems.get('d/new')?.message,
    'a GlobalService of another namespace is older and has shop.lb.example.com. Remove the name from one of the two.',
  )
})
