// SPDX-License-Identifier: Apache-2.0
/**
 * The controller waits less than a second for the speaker's probes, so these cases need a processor of their own. The long
 * tests of this folder run one at a time, unlike those of test/cluster/.
 */
import { test } from 'node:test'
import { runTestsWithHosts } from '../cluster/with-hosts.ts'

test('addresses in use are not allocated (../cluster/in-use-cases.ts, in namespaces)', () =>
  runTestsWithHosts('in-use-cases.ts'))
