// SPDX-License-Identifier: Apache-2.0
/** Runs the BGP session status tests in a dedicated network namespace that contains a router. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('kubectl shows why a BGP session does not come up', () =>
  runTestsInNamespace(join(import.meta.dirname, 'bgp-session-status-cases.ts')))
