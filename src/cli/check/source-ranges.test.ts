// SPDX-License-Identifier: Apache-2.0
import {
  buildClusterNetwork,
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import { buildCoreObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from './collect-problems.ts'

function buildService(ipFamilyPolicy: string, ...loadBalancerSourceRanges: string[]) {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }], ipFamilyPolicy, loadBalancerSourceRanges }
  return buildCoreObject('Service', 'web', { spec }, { namespace: 'default' })
}

const WARNING = 'Service/web spec.loadBalancerSourceRanges unrestrictedAddress'

runWarningCases(collectProblems, ['unrestrictedAddress'], {
  cases: [
    {
      name: 'check warns about a dual-stack Service with only IPv4 source ranges',
      objects: [buildService('RequireDualStack', '10.0.0.0/8')],
      expected: [WARNING],
    },
    {
      name: 'check warns about a Service that prefers dual stack and has only IPv6 source ranges',
      objects: [buildService('PreferDualStack', 'fd00::/8')],
      expected: [WARNING],
    },
    {
      name: 'check accepts source ranges of both families',
      objects: [buildService('RequireDualStack', '10.0.0.0/8', 'fd00::/8')],
      expected: [],
    },
    {
      name: 'check accepts a family that is opened on purpose',
      objects: [buildService('RequireDualStack', '10.0.0.0/8', '::/0')],
      expected: [],
    },
    {
      name: 'check accepts a dual-stack Service without source ranges',
      objects: [buildService('RequireDualStack')],
      expected: [],
    },
    {
      name: 'check accepts a single-stack Service with source ranges of one family',
      objects: [buildService('SingleStack', '10.0.0.0/8')],
      expected: [],
    },
  ],
})

runWarningCases(collectProblems, ['unrestrictedAddress'], {
  options: { ...DEFAULT_CHECK_OPTIONS, networks: [buildClusterNetwork('Service', '10.96.0.0/12')] },
  cases: [
    {
      name: 'check warns about a single-stack Service whose source ranges are all of the other family',
      objects: [buildService('SingleStack', 'fd00::/8')],
      expected: [WARNING],
    },
    {
      name: 'check accepts IPv4 source ranges of a Service that prefers dual stack in an IPv4 cluster',
      objects: [buildService('PreferDualStack', '10.0.0.0/8')],
      expected: [],
    },
  ],
})
