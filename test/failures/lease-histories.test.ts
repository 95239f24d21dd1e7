// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { LeaseRounds } from '../../src/programs/fleet/strict/lease-rounds.ts'
import { checkLeaseHistories } from '../sim/lease-histories.ts'

test('300 histories of a strict GlobalService: never two clusters serve, and one does when the faults have ended', () =>
  checkLeaseHistories(300, (options) => new LeaseRounds('default/shop', options)))
