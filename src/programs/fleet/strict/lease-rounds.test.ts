// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { checkLeaseHistories } from '../../../../test/sim/lease-histories.ts'
import { LeaseRounds } from './lease-rounds.ts'

test('some random histories: never two clusters serve, and one does when the faults have ended or API servers are only slow', () =>
  checkLeaseHistories(3, (options) => new LeaseRounds('default/shop', options)))
