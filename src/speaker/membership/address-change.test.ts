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

/** `steps` are the node's links, 2 s apart. The last ones stay for a minute. */
const CASES: readonly Readonly<{ name: string; bound?: string; steps: readonly Link[][]; isChanged: boolean }>[] = [
  {
    name: 'is removed, and another is added',
    steps: [[link('eth0', OLD)], [link('eth0')], [link('eth0', NEW)]],
    isChanged: true,
  },
  {
    name: 'is removed after another was added',
    steps: [[link('eth0', OLD, NEW)], [link('eth0', NEW)]],
    isChanged: true,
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
    isChanged: false,
  },
  {
    name: 'is missing, and another link keeps its own',
    steps: [
      [link('eth0', OLD), STORAGE],
      [link('eth0'), STORAGE],
    ],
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
    isChanged: false,
  },
  {
    name: 'was never on a link',
    bound: '127.0.0.2',
    steps: [[link('eth0', OLD)], [link('eth0', NEW)]],
    isChanged: false,
  },
]
for (const { name, bound = OLD, steps, isChanged } of CASES) {
  test(`waitForAddressChange ${isChanged ? 'resolves' : 'keeps waiting'} if the memberlist's address ${name}`, async () => {
    const clock = new SimClock()
    const links = new SimLinks(steps[0] ?? [])
    const changed = waitForAddressChange(bound, { links, clock, log: createLog('none') })
    for (const step of steps) {
      links.replace(step)
      await clock.advance(2000)
    }
    await clock.advance(60_000)
    assert.equal(await Promise.race([changed, Promise.resolve('waiting')]), isChanged ? undefined : 'waiting')
  })
}
