// SPDX-License-Identifier: Apache-2.0
import { type Case, OPTIONS, testCases } from '../../../../test/check/warnings.ts'
import { core, l2, pool } from '../../../../test/model/objects.ts'
import { CLASH_CODES } from '../../../ipam/clashes.ts'
import { collectProblems } from './collect.ts'

type Fields = Readonly<{ asks?: string; has?: string; spec?: object }>
function service(name: string, { asks, has, spec }: Fields) {
  const status = { loadBalancer: { ingress: has === undefined ? [] : [{ ip: has }] } }
  const annotations = asks === undefined ? {} : { 'metallb.io/loadBalancerIPs': asks }
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec }, status }
  return core('Service', name, sections, { namespace: 'default', annotations })
}
const IPS = 'metadata.annotations["metallb.io/loadBalancerIPs"]'
const IP = '192.0.2.5'
const OTHER = { loadBalancerClass: 'example.org/gateway' }
const EXTERNAL = { externalIPs: [IP] }
const lan = (spec: object = {}) => pool('lan', ['192.0.2.0/28'], spec)
const LISTS = { announceClasses: [OTHER.loadBalancerClass] }
const ALLOWS = { allowExternalIPs: true }
const CODES = ['otherClass', 'addressInUse', 'addressAskedTwice', ...CLASH_CODES]
const asking = service('gw', { asks: IP, spec: OTHER })
const holding = service('gw', { has: IP, spec: OTHER })
const external = service('gw', { spec: EXTERNAL })
const IGNORED = 'Service/gw spec.externalIPs externalIPIgnored'

const CASES: readonly Case[] = [
  ['another class with our annotation', [lan(), asking], [`Service/gw ${IPS} otherClass`]],
  ['the same without pools among the files', [asking], [`Service/gw ${IPS} otherClass`]],
  ['the same if a pool lists the class', [lan(LISTS), asking], []],
  ['another class and nothing of ours', [lan(), service('gw', { has: '203.0.113.1', spec: OTHER })], []],
  ['another class with an address of a pool', [lan(), holding], ['Service/gw status.loadBalancer otherClass']],
  ['the same if this pool lists the class', [lan(LISTS), holding], []],
  [
    'a second address in a second pool that lists the class',
    [
      lan(LISTS),
      pool('six', ['fd00::/64'], LISTS),
      { ...holding, status: { loadBalancer: { ingress: [{ ip: IP }, { ip: 'fd00::5' }] } } },
    ],
    ['Service/gw status.loadBalancer otherClass'],
  ],
  [
    'a request for that address',
    [lan(LISTS), holding, service('web', { asks: IP })],
    [`Service/web ${IPS} addressInUse`],
  ],
  [
    'one address in two statuses',
    [lan(LISTS), holding, service('web', { has: IP })],
    ['Service/web  addressUsedTwice'],
  ],
  ['externalIPs without permission', [lan(), external], [IGNORED]],
  ['externalIPs with permission', [lan(ALLOWS), external], []],
  ['externalIPs outside the pools', [lan(), service('gw', { spec: { externalIPs: ['203.0.113.1'] } })], []],
  ['externalIPs that repeat the annotation', [lan(), service('gw', { asks: IP, spec: EXTERNAL })], []],
  ['externalIPs of a ClusterIP', [lan(ALLOWS), service('gw', { spec: { ...EXTERNAL, type: 'ClusterIP' } })], [IGNORED]],
  [
    'externalIPs that another Service asks for',
    [lan(), external, service('web', { asks: IP })],
    [IGNORED, 'Service/web  addressUsedTwice'],
  ],
  [
    'the same with permission',
    [lan(ALLOWS), external, service('web', { asks: IP })],
    [`Service/web ${IPS} addressAskedTwice`],
  ],
]
testCases(collectProblems, CODES, { cases: CASES })

/** Shares IP at its own `port`. `checked`: the port of its health check. */
function sharer(port: number, checked?: string) {
  const one = service(`s${port}`, { asks: IP, spec: { ports: [{ port }] } })
  const check = checked === undefined ? {} : { 'metallb.io/healthCheckNodePort': checked }
  const annotations = { ...one.metadata.annotations, 'metallb.io/allow-shared-ip': 'key', ...check }
  return { ...one, metadata: { ...one.metadata, annotations } }
}
const differs = (port: number) => `Service/s${port} metadata.annotations healthChecksDiffer`
testCases(collectProblems, ['healthChecksDiffer'], {
  cases: [
    ['a shared address with one health check', [lan(), l2('a'), sharer(1, '80'), sharer(2, '80')], []],
    ['with two', [lan(), l2('a'), sharer(1, '80'), sharer(2, '81')], [differs(1), differs(2)]],
    ['with one for only one Service', [lan(), l2('a'), sharer(1, '80'), sharer(2)], [differs(1)]],
    ['with two, and without Layer 2', [lan(), sharer(1, '80'), sharer(2, '81')], []],
  ],
})

testCases(collectProblems, CODES, {
  cases: [['--lb-class names the class, and none', [lan(), asking, service('web', { asks: '192.0.2.6' })], []]],
  options: { ...OPTIONS, classes: ['none', OTHER.loadBalancerClass] },
})
