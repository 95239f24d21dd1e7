// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPoolObject,
  loadTestConfig,
  summarizeProblem,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { MAX_GATEWAYS_PER_FAMILY } from '../../features/return-path/speaker/nftables-entries.ts'
import { parseIp } from '../../net/ip.ts'
import { MAX_DISTINCT_GATEWAYS_PER_FAMILY } from './pool-gateways.ts'

const [IPV4, IPV6] = ['192.0.2.16/28', '2001:db8::100/120']
const buildDmz = (gateways: readonly string[], addresses = [IPV4, IPV6]) =>
  buildPoolObject('dmz', addresses, { gateways })
const buildPools = (count: number, getGateway: (index: number) => string) =>
  Array.from({ length: count }, (_, index) =>
    buildPoolObject(`p${100 + index}`, [`10.0.${index}.16/28`], { gateways: [getGateway(index)] }),
  )

const INVALID_ENTRIES = [
  { text: '', expected: /is not an IP address/ },
  { text: 'router.example.com', expected: /is not an IP address/ },
  { text: '<IPv4-ROUTER>', expected: /is not an IP address/ },
  { text: 'fe80::1%eth1', expected: /is not an IP address/ },
  { text: '192.0.2.1/24', expected: /is a prefix\. .* without a prefix length/ },
  { text: '0.0.0.0', expected: /is the unspecified address/ },
  { text: '::', expected: /is the unspecified address/ },
  { text: '127.0.0.53', expected: /is a loopback address/ },
  { text: '::1', expected: /is a loopback address/ },
  { text: '169.254.0.1', expected: /is a link-local address/ },
  { text: 'FE80::1', expected: /is a link-local address/ },
  { text: '224.0.0.18', expected: /is a multicast address/ },
  { text: 'ff02::2', expected: /is a multicast address/ },
  { text: '255.255.255.255', expected: /is the broadcast address/ },
  { text: '::ffff:c000:201', expected: /is an IPv4-mapped address\. Write 192\.0\.2\.1\.$/ },
]
for (const { text, expected } of INVALID_ENTRIES) {
  test(`loadConfig rejects the gateway "${text}"`, () => {
    const { problems } = loadTestConfig(buildDmz([text]))
    assert.deepEqual(problems.map(summarizeProblem), ['IPAddressPool/dmz spec.gateways[0] invalidGateway'])
    assert.match(problems[0]?.message ?? '', expected)
  })
}

const CASES = [
  { name: 'accepts a gateway for only one family of a pool', objects: [buildDmz(['2001:db8::1'])], expected: [] },
  {
    name: 'accepts gateways next to both ends of a pool',
    objects: [buildDmz(['192.0.2.15', '2001:db8::200'])],
    expected: [],
  },
  {
    name: 'rejects a second gateway of one family',
    objects: [buildDmz(['192.0.2.1', '2001:db8::1', '192.0.2.2'])],
    expected: ['IPAddressPool/dmz spec.gateways[2] duplicateGateway'],
  },
  {
    name: 'rejects a gateway of a family that the pool lacks',
    objects: [buildDmz(['192.0.2.1', '2001:db8::1'], [IPV4])],
    expected: ['IPAddressPool/dmz spec.gateways[1] gatewayFamilyMismatch'],
  },
  {
    name: 'does not blame the gateway for an invalid entry of spec.addresses',
    objects: [buildDmz(['2001:db8::1'], [IPV4, '2001:db8::100/129'])],
    expected: ['IPAddressPool/dmz spec.addresses[1] invalidAddress'],
  },
  {
    name: 'rejects a gateway inside its own pool',
    objects: [buildDmz(['192.0.2.1', '2001:db8::1ff'])],
    expected: ['IPAddressPool/dmz spec.gateways[1] gatewayInPool'],
  },
  {
    name: 'rejects a gateway inside another pool',
    objects: [buildDmz(['192.0.2.1']), buildPoolObject('other', ['192.0.2.1/32'])],
    expected: ['IPAddressPool/dmz spec.gateways[0] gatewayInPool'],
  },
  { name: 'accepts 40 pools with one gateway', objects: buildPools(40, () => '10.0.0.1'), expected: [] },
  {
    name: 'rejects only the gateway that exceeds the limit',
    objects: buildPools(MAX_DISTINCT_GATEWAYS_PER_FAMILY + 1, (index) => `10.0.${index}.1`),
    expected: [`IPAddressPool/p${100 + MAX_DISTINCT_GATEWAYS_PER_FAMILY} spec.gateways[0] tooManyGateways`],
  },
]
for (const { name, objects, expected } of CASES) {
  test(`loadConfig ${name}`, () =>
    assert.deepEqual(loadTestConfig(...objects).problems.map(summarizeProblem), expected))
}

test('loadConfig stores the gateways of a pool by family', () => {
  const { model } = loadTestConfig(buildDmz(['2001:DB8::1', '192.0.2.1']))
  assert.deepEqual(model?.pools[0]?.gateways, { ipv4: parseIp('192.0.2.1'), ipv6: parseIp('2001:db8::1') })
})

test('loadConfig accepts as many gateways as the nftables agent supports', () =>
  assert.equal(MAX_DISTINCT_GATEWAYS_PER_FAMILY, MAX_GATEWAYS_PER_FAMILY))
