// SPDX-License-Identifier: Apache-2.0
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  type WarningCase,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import { buildCoreObject, buildPoolObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { ADDRESS_CONFLICT_CODES } from '../../ipam/unallocated-pool-address-use.ts'
import { collectProblems } from './collect-problems.ts'

type ServiceOptions = Readonly<{ requestedIp?: string; assignedIp?: string; spec?: object }>
function buildService(name: string, { requestedIp, assignedIp, spec }: ServiceOptions) {
  const status = { loadBalancer: { ingress: assignedIp === undefined ? [] : [{ ip: assignedIp }] } }
  const annotations = requestedIp === undefined ? {} : { 'metallb.io/loadBalancerIPs': requestedIp }
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec }, status }
  return buildCoreObject('Service', name, sections, { namespace: 'default', annotations })
}
const IPS = 'metadata.annotations["metallb.io/loadBalancerIPs"]'
const IP = '192.0.2.5'
const FOREIGN_CLASS = { loadBalancerClass: 'example.org/gateway' }
const EXTERNAL = { externalIPs: [IP] }
const buildLanPool = (spec: object = {}) => buildPoolObject('lan', ['192.0.2.0/28'], spec)
const ANNOUNCES_CLASS = { announceClasses: [FOREIGN_CLASS.loadBalancerClass] }
const ALLOWS_EXTERNAL_IPS = { allowExternalIPs: true }
const CODES = ['otherClass', 'addressInUse', 'duplicateAddressRequest', ...ADDRESS_CONFLICT_CODES]
const requestingService = buildService('gw', { requestedIp: IP, spec: FOREIGN_CLASS })
const assignedService = buildService('gw', { assignedIp: IP, spec: FOREIGN_CLASS })
const externalIpService = buildService('gw', { spec: EXTERNAL })
const IGNORED = 'Service/gw spec.externalIPs externalIPIgnored'

const CASES: readonly WarningCase[] = [
  {
    name: 'check warns about a MetalLB annotation on a Service of another loadBalancerClass',
    objects: [buildLanPool(), requestingService],
    expected: [`Service/gw ${IPS} otherClass`],
  },
  {
    name: 'check warns about a MetalLB annotation on a Service of another loadBalancerClass when there are no pools',
    objects: [requestingService],
    expected: [`Service/gw ${IPS} otherClass`],
  },
  {
    name: "check accepts a MetalLB annotation on a Service whose class is in a pool's announceClasses",
    objects: [buildLanPool(ANNOUNCES_CLASS), requestingService],
    expected: [],
  },
  {
    name: 'check ignores a Service of another loadBalancerClass with an address outside the pools',
    objects: [buildLanPool(), buildService('gw', { assignedIp: '203.0.113.1', spec: FOREIGN_CLASS })],
    expected: [],
  },
  {
    name: 'check warns about a Service of another loadBalancerClass that has a pool address',
    objects: [buildLanPool(), assignedService],
    expected: ['Service/gw status.loadBalancer otherClass'],
  },
  {
    name: "check accepts a pool address on a Service whose class is in the pool's announceClasses",
    objects: [buildLanPool(ANNOUNCES_CLASS), assignedService],
    expected: [],
  },
  {
    name: 'check warns about a Service of another loadBalancerClass with addresses from two pools that announce its class',
    objects: [
      buildLanPool(ANNOUNCES_CLASS),
      buildPoolObject('six', ['fd00::/64'], ANNOUNCES_CLASS),
      { ...assignedService, status: { loadBalancer: { ingress: [{ ip: IP }, { ip: 'fd00::5' }] } } },
    ],
    expected: ['Service/gw status.loadBalancer otherClass'],
  },
  {
    name: 'check reports a request for an address that a Service of another loadBalancerClass uses',
    objects: [buildLanPool(ANNOUNCES_CLASS), assignedService, buildService('web', { requestedIp: IP })],
    expected: [`Service/web ${IPS} addressInUse`],
  },
  {
    name: 'check reports an address that appears in the status of two Services',
    objects: [buildLanPool(ANNOUNCES_CLASS), assignedService, buildService('web', { assignedIp: IP })],
    expected: ['Service/web  duplicateAddress'],
  },
  {
    name: 'check warns about externalIPs in a pool without allowExternalIPs',
    objects: [buildLanPool(), externalIpService],
    expected: [IGNORED],
  },
  {
    name: 'check accepts externalIPs in a pool with allowExternalIPs',
    objects: [buildLanPool(ALLOWS_EXTERNAL_IPS), externalIpService],
    expected: [],
  },
  {
    name: 'check ignores externalIPs outside the pools',
    objects: [buildLanPool(), buildService('gw', { spec: { externalIPs: ['203.0.113.1'] } })],
    expected: [],
  },
  {
    name: 'check accepts externalIPs that repeat the loadBalancerIPs annotation',
    objects: [buildLanPool(), buildService('gw', { requestedIp: IP, spec: EXTERNAL })],
    expected: [],
  },
  {
    name: 'check warns about externalIPs in a pool on a ClusterIP Service',
    objects: [buildLanPool(ALLOWS_EXTERNAL_IPS), buildService('gw', { spec: { ...EXTERNAL, type: 'ClusterIP' } })],
    expected: [IGNORED],
  },
  {
    name: 'check reports a duplicate address when another Service requests an ignored external IP',
    objects: [buildLanPool(), externalIpService, buildService('web', { requestedIp: IP })],
    expected: [IGNORED, 'Service/web  duplicateAddress'],
  },
  {
    name: 'check reports a duplicate request when another Service requests an allowed external IP',
    objects: [buildLanPool(ALLOWS_EXTERNAL_IPS), externalIpService, buildService('web', { requestedIp: IP })],
    expected: [`Service/web ${IPS} duplicateAddressRequest`],
  },
]
runWarningCases(collectProblems, CODES, { cases: CASES })

runWarningCases(collectProblems, CODES, {
  cases: [
    {
      name: 'check accepts Services with and without a class when --lb-class lists both the class and none',
      objects: [buildLanPool(), requestingService, buildService('web', { requestedIp: '192.0.2.6' })],
      expected: [],
    },
  ],
  options: { ...DEFAULT_CHECK_OPTIONS, classes: ['none', FOREIGN_CLASS.loadBalancerClass] },
})
