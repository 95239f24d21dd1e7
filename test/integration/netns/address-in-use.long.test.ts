// SPDX-License-Identifier: Apache-2.0
/**
 * The controller waits less than a second for the speaker's probes, so these cases need a dedicated CPU. The long tests
 * in this directory run one at a time, unlike the API server tests.
 */
import { test } from 'node:test'
import { runTestsWithHosts } from '../apiserver/run-with-netns-hosts.ts'

test('the controller does not allocate an address that another host already uses', () =>
  runTestsWithHosts('addresses-in-use-cases.ts'))
