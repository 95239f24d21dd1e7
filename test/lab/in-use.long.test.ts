// SPDX-License-Identifier: Apache-2.0
/**
 * The controller waits less than a second for the speaker's probes, so these cases need a dedicated CPU. The long tests
 * in this directory run one at a time, unlike the API server tests.
 */
import { test } from 'node:test'
import { runTestsWithHosts } from '../cluster/with-hosts.ts'

test('the controller does not allocate an address that another host already uses', () =>
  runTestsWithHosts('in-use-cases.ts'))
