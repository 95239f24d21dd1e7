// SPDX-License-Identifier: Apache-2.0
/** Runs the tests of startup with an invalid configuration in a dedicated network namespace, which acts as the node. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the controller and speaker start from the last valid configuration when the current one is invalid', () =>
  runTestsInNamespace(join(import.meta.dirname, 'invalid-config-startup-cases.ts')))
