// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the controller becomes ready without waiting for anything that depends on its readiness', () =>
  runTestsInNamespace(join(import.meta.dirname, 'controller-startup-cases.ts')))
