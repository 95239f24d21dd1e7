// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { buildLink } from '../../../test/framework/fake/link-builder.ts'
import { SimLinks } from '../../../test/framework/fake/network-links.ts'
import { createLog } from '../../lib/log.ts'
import type { Link } from '../../net/links.ts'
import { waitForAddressChange } from './address-change.ts'

const OLD = '192.0.2.1'
const NEW = '192.0.2.2'
const link = (name: string, ...addresses: readonly string[]) =>
  buildLink({ name, addresses: addresses.map((address) => ({ address, prefixBits: 24 })) })
const STORAGE = link('eth1', '198.51.100.1')
const FLOATING = buildLink({ addresses: [{ address: NEW, prefixBits: 32, mayFloat: true }] })

/**
 * `steps` are the node's links, 2 s apart. The last ones stay for a minute. The Node lists the memberlist's address for
 * `listedMs`, by default for ever.
 */
const CASES: readonly Readonly<{
  name: string
  bound?: string
  steps: readonly Link[][]
  listedMs?: number
  isChanged: boolean
}>[] = [
  {
    name: 'is removed, and another is added',
    steps: [[link('eth0', OLD)], [link('eth0')], [link('eth0', NEW)]],
    isChanged: true,
  },
  {
    name: 'is removed after another was added',
    steps: [[link('eth0', OLD)], [link('eth0', OLD, NEW)], [link('eth0', NEW)]],
    isChanged: true,
  },
  {
    name: 'is missing, and its link keeps a second address',
    steps: [[link('eth0', OLD, NEW)], [link('eth0', NEW)]],
    isChanged: false,
  },
  {
    name: 'is removed from a link with a second address, and later from the Node',
    steps: [[link('eth0', OLD, NEW)], [link('eth0', NEW)]],
    listedMs: 20_000,
    isChanged: true,
  },
  {
    name: 'is missing, and its link falls back to a link-local address',
    steps: [[link('eth0', OLD)], [link('eth0', '169.254.7.7')]],
    isChanged: false,
  },
  {
    name: 'is replaced on a new bond',
    steps: [[link('eth0', OLD)], [link('eth0'), link('bond0', NEW)]],
    isChanged: true,
  },
  {
    name: 'is an IPv6 address and is replaced',
    bound: '2001:db8::1',
    steps: [[link('eth0', '2001:db8::1')], [link('eth0', '2001:db8::2')]],
    isChanged: true,
  },
  { name: 'moves to a new bond', steps: [[link('eth0', OLD)], [link('eth0'), link('bond0', OLD)]], isChanged: false },
  {
    name: 'is missing for 2 s',
    steps: [[link('eth0', OLD, NEW)], [link('eth0', NEW)], [link('eth0', OLD, NEW)]],
    listedMs: 0,
    isChanged: false,
  },
  {
    name: 'is missing, and another link keeps its own',
    steps: [
      [link('eth0', OLD), STORAGE],
      [link('eth0'), STORAGE],
    ],
    listedMs: 0,
    isChanged: false,
  },
  {
    name: 'is missing, and only the other family remains',
    steps: [[link('eth0', OLD)], [link('eth0', '2001:db8::1')]],
    isChanged: false,
  },
  {
    name: 'is missing, and only a floating address remains',
    steps: [[link('eth0', OLD)], [FLOATING]],
    isChanged: false,
  },
  {
    name: 'is removed with the carrier',
    steps: [[link('eth0', OLD, NEW)], [{ ...link('eth0', NEW), carrier: false }]],
    listedMs: 0,
    isChanged: false,
  },
  {
    name: 'was never on a link',
    bound: '127.0.0.2',
    steps: [[link('eth0', OLD)], [link('eth0', NEW)]],
    isChanged: false,
  },
]
for (const { name, bound = OLD, steps, listedMs = Infinity, isChanged } of CASES) {
  test(`waitForAddressChange ${isChanged ? 'resolves' : 'keeps waiting'} if the memberlist's address ${name}`, async () => {
    const clock = new SimClock()
    const links = new SimLinks(steps[0] ?? [])
    const endMs = clock.monotonicMs() + listedMs
    const isListed = () => clock.monotonicMs() < endMs
    const changed = waitForAddressChange(bound, { links, isListed, clock, log: createLog('none') })
    for (const step of steps) {
      links.replace(step)
      await clock.advance(2000)
    }
    await clock.advance(60_000)
    assert.equal(await Promise.race([changed, Promise.resolve('waiting')]), isChanged ? undefined : 'waiting')
  })
}

test('waitForAddressChange logs the old and the new address', async () => {
  const clock = new SimClock()
  const links = new SimLinks([link('eth0', OLD)])
  const warnings: string[] = []
  const log = { ...createLog('none'), warn: (message: string) => void warnings.push(message) }
  const changed = waitForAddressChange(OLD, { links, isListed: () => true, clock, log })

  links.replace([link('eth0', NEW)])
  await clock.advance(60_000)
  await changed

  assert.deepEqual(warnings, [
    `the address of this node has changed from ${OLD} to ${NEW}; exiting, so that the kubelet restarts this container`,
  ])
})
