// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the install manifests grant the controller and speaker exactly the RBAC permissions that they use', () =>
  runTestsInNamespace(join(import.meta.dirname, 'rbac-cases.ts')))
