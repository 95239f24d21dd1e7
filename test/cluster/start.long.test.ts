// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../lab/wire-namespace.ts'

test('the controller becomes ready without waiting for anything that depends on its readiness', () =>
  runTestsInNamespace(join(import.meta.dirname, 'start-cases.ts')))
