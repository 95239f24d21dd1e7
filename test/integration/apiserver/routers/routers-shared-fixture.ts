// SPDX-License-Identifier: Apache-2.0
/** Creates the RoutersFixture that is shared by all case files that routers.long.test.ts imports. */
import { after } from 'node:test'
import { RoutersFixture } from './routers-fixture.ts'

export const fixture = await RoutersFixture.start()
after(async () => await fixture.close())
