// SPDX-License-Identifier: Apache-2.0
/** Runs the speaker's BGP tests in a dedicated network namespace that contains a router. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the speaker reports its BGP peers and routes in status objects and events', () =>
  runTestsInNamespace(join(import.meta.dirname, 'speaker-bgp-cases.ts')))
