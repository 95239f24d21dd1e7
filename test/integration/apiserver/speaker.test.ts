// SPDX-License-Identifier: Apache-2.0
/** Runs the speaker tests in a dedicated network namespace, because the speaker replies to ARP on its interfaces. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the speaker announces over layer 2 and reports its status, also through API server outages', () =>
  runTestsInNamespace(join(import.meta.dirname, 'speaker-cases.ts')))
