/** The simulator in a real browser: the same sources, the same seeds, the same runs as in Node. */
import assert from 'node:assert/strict'
import type { Server } from 'node:http'
import { after, before, describe, it } from 'node:test'
import type { Browser, Page } from 'playwright-core'
import type { Report } from '../../../src/simulator/scenario.ts'
import { scenarios } from '../../../src/lab/scenarios.ts'
import { planOf } from '../../../src/simulator/search/seed-plans.ts'
import { nodeSurroundings } from '../../../src/simulator/node/surroundings.ts'
import { launchBrowser, withBrowser } from '../../console/fixtures/browser.ts'
import { sample } from '../../support/effort.ts'
import { serveSources } from './fixtures/source-server.ts'

const seed = 3
const runMsMax = 120_000

describe('the simulator in a browser', withBrowser, () => {
  let server: Server
  let url: string
  let browser: Browser
  let page: Page
  const complaints: string[] = []
  const requests: string[] = []

  before(async () => {
    ;({ server, url } = await serveSources())
    browser = await launchBrowser()
    page = await browser.newPage({ locale: 'es-AR', timezoneId: 'America/Argentina/Ushuaia' })
    page.setDefaultTimeout(runMsMax)
    page.on('console', (message) => complaints.push(message.text()))
    page.on('pageerror', (error) => complaints.push(String(error)))
    page.on('request', (request) => requests.push(request.url()))
    await page.goto(url)
  })
  after(async () => {
    await browser?.close()
    server?.close()
  })

  function inBrowser(name: string): Promise<Report> {
    return page.evaluate<Report>(
      `import('/test/simulator/pages/fixtures/simulation-page.ts').then(({ simulated }) => simulated(${JSON.stringify(name)}, ${seed}))`,
    )
  }

  for (const scenario of sample(scenarios, 10)) {
    it(`runs "${scenario.name}" as Node does`, async () => {
      const inNode = await scenario.run(planOf(scenario, seed), nodeSurroundings())
      assert.ok(inNode.events > 0)
      assert.deepEqual(await inBrowser(scenario.name), inNode)
    })
  }

  it('needs nothing but its sources, and no module of Node or of a layer that is not pure', () => {
    assert.deepEqual(complaints, [])
    const paths = requests.map((request) => new URL(request).pathname)
    const allowed =
      /^\/(?:$|src\/(?:base|protocols|platform|run-store|kernel|core|coordination|work|files|compute|system|simulator|scenarios|lab)\/(?!node\/)|test\/simulator\/pages\/fixtures\/|node_modules\/(?:msgpackr|@noble|croner)\/)/
    assert.ok(paths.includes('/src/kernel/member.ts'))
    assert.deepEqual(
      paths.filter((path) => !allowed.test(path)),
      [],
    )
    assert.ok(requests.every((request) => request.startsWith(url)))
  })
})
