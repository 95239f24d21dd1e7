// SPDX-License-Identifier: Apache-2.0
/** Creates the AlertsFixture that is shared by all case files that alerts.long.test.ts imports. */
import { after } from 'node:test'
import { AlertsFixture } from './alerts-fixture.ts'
import { withPendingDuration } from './alerts-rules.ts'

/** The alert that Prometheus evaluates live while the failures are injected. */
const LIVE_ALERT = 'MetalLBBGPSessionDown'

export const fixture = await AlertsFixture.start({
  groups: [{ name: 'live', rules: [withPendingDuration(LIVE_ALERT, 2)] }],
})
after(async () => await fixture.close())
