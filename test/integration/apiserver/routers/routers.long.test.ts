// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what third-party routers receive for the guides' BGP code blocks. The guides run in this order against one
 * cluster. Titles start with the block numbers.
 */
import '../../../framework/netns/enter-sandbox.ts'
import './routers-multi-router-cases.ts'
import './routers-scripts-cases.ts'
import './routers-replaces-cases.ts'
import './routers-nodes-cases.ts'
import './routers-clusters-cases.ts'
import './routers-enterprise-cases.ts'
