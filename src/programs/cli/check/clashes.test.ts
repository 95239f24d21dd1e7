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
  [
    'check warns about a MetalLB annotation on a Service of another loadBalancerClass',
    [lan(), asking],
    [`Service/gw ${IPS} otherClass`],
  ],
  [
    'check warns about a MetalLB annotation on a Service of another loadBalancerClass when there are no pools',
    [asking],
    [`Service/gw ${IPS} otherClass`],
  ],
  [
    "check accepts a MetalLB annotation on a Service whose class is in a pool's announceClasses",
    [lan(LISTS), asking],
    [],
  ],
  [
    'check ignores a Service of another loadBalancerClass with an address outside the pools',
    [lan(), service('gw', { has: '203.0.113.1', spec: OTHER })],
    [],
  ],
  [
    'check warns about a Service of another loadBalancerClass that has a pool address',
    [lan(), holding],
    ['Service/gw status.loadBalancer otherClass'],
  ],
  ["check accepts a pool address on a Service whose class is in the pool's announceClasses", [lan(LISTS), holding], []],
  [
    'check warns about a Service of another loadBalancerClass with addresses from two pools that announce its class',
    [
      lan(LISTS),
      pool('six', ['fd00::/64'], LISTS),
      { ...holding, status: { loadBalancer: { ingress: [{ ip: IP }, { ip: 'fd00::5' }] } } },
    ],
    ['Service/gw status.loadBalancer otherClass'],
  ],
  [
    'check reports a request for an address that a Service of another loadBalancerClass uses',
    [lan(LISTS), holding, service('web', { asks: IP })],
    [`Service/web ${IPS} addressInUse`],
  ],
  [
    'check reports an address that appears in the status of two Services',
    [lan(LISTS), holding, service('web', { has: IP })],
    ['Service/web  addressUsedTwice'],
  ],
  ['check warns about externalIPs in a pool without allowExternalIPs', [lan(), external], [IGNORED]],
  ['check accepts externalIPs in a pool with allowExternalIPs', [lan(ALLOWS), external], []],
  [
    'check ignores externalIPs outside the pools',
    [lan(), service('gw', { spec: { externalIPs: ['203.0.113.1'] } })],
    [],
  ],
  [
    'check accepts externalIPs that repeat the loadBalancerIPs annotation',
    [lan(), service('gw', { asks: IP, spec: EXTERNAL })],
    [],
  ],
  [
    'check warns about externalIPs in a pool on a ClusterIP Service',
    [lan(ALLOWS), service('gw', { spec: { ...EXTERNAL, type: 'ClusterIP' } })],
    [IGNORED],
  ],
  [
    'check reports a duplicate address when another Service requests an ignored external IP',
    [lan(), external, service('web', { asks: IP })],
    [IGNORED, 'Service/web  addressUsedTwice'],
  ],
  [
    'check reports a duplicate request when another Service requests an allowed external IP',
    [lan(ALLOWS), external, service('web', { asks: IP })],
    [`Service/web ${IPS} addressAskedTwice`],
  ],
]
testCases(collectProblems, CODES, { cases: CASES })

/** Builds a Service that shares `IP` on `port`, with an optional healthCheckNodePort annotation. */
function sharer(port: number, checked?: string) {
  const one = service(`s${port}`, { asks: IP, spec: { ports: [{ port }] } })
  const check = checked === undefined ? {} : { 'metallb.io/healthCheckNodePort': checked }
  const annotations = { ...one.metadata.annotations, 'metallb.io/allow-shared-ip': 'key', ...check }
  return { ...one, metadata: { ...one.metadata, annotations } }
}
const differs = (port: number) => `Service/s${port} metadata.annotations healthChecksDiffer`
testCases(collectProblems, ['healthChecksDiffer'], {
  cases: [
    [
      'check accepts Services that share an address and have the same health check',
      [lan(), l2('a'), sharer(1, '80'), sharer(2, '80')],
      [],
    ],
    [
      'check warns about Services that share an address and have different health checks',
      [lan(), l2('a'), sharer(1, '80'), sharer(2, '81')],
      [differs(1), differs(2)],
    ],
    [
      'check warns when only one of the Services that share an address has a health check',
      [lan(), l2('a'), sharer(1, '80'), sharer(2)],
      [differs(1)],
    ],
    [
      'check accepts different health validates on a shared address without an L2Advertisement',
      [lan(), sharer(1, '80'), sharer(2, '81')],
      [],
    ],
  ],
})

testCases(collectProblems, CODES, {
  cases: [
    [
      'check accepts Services with and without a class when --lb-class lists both the class and none',
      [lan(), asking, service('web', { asks: '192.0.2.6' })],
      [],
    ],
  ],
  options: { ...OPTIONS, classes: ['none', OTHER.loadBalancerClass] },
})
