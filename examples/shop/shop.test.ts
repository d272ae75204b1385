/** Customers shop at three members, which are killed in turn all the while. The sums must be right at the end. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { join } from 'cardumen'
import { isThorough, slow } from '../../test/support/effort.ts'
import { temporaryFolder } from '../../test/support/temporary-folder.ts'
import { prices, Sale } from './contracts.ts'

const members = 3
const kills = isThorough ? 6 : members
/** The pots sell out only after about 50 orders. */
const ordersPerKill = 120 / kills
const customers = ['ana', 'ben', 'eva', 'leo']
const products = ['tea', 'cup', 'pot'] as const
/** Pots sell out, and a deposit for each order does not pay for all of them. */
const delivered = { tea: 100_000, cup: 100_000, pot: 3 }
const depositCents = 600

class Shop implements AsyncDisposable {
  readonly home = temporaryFolder()
  readonly #children: ChildProcess[] = []
  readonly #urls: string[] = []
  readonly #signal: AbortSignal
  #turn = 0

  constructor(signal: AbortSignal) {
    this.#signal = signal
  }

  async start(member: number): Promise<void> {
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, CARDUMEN_HOME: this.home.path }
    const options = { env, signal: this.#signal, killSignal: 'SIGKILL' } as const
    const child = spawn(process.execPath, [`${import.meta.dirname}/main.ts`, '0'], {
      ...options,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    this.#children[member] = child
    for await (const line of createInterface(child.stdout))
      return void (this.#urls[member] = /http\S+/.exec(line)?.[0] ?? '')
    assert.fail('a member ended before it listened')
  }

  /** Resolves to the signal or the code that it ended with. */
  async stop(member: number, signal: NodeJS.Signals): Promise<unknown> {
    const child = this.#children[member]
    this.#urls[member] = ''
    if (child?.kill(signal) === true) await once(child, 'exit')
    return child?.signalCode ?? child?.exitCode
  }

  /** Asks one member after another until one answers. */
  async ask(path: string, body?: object): Promise<Record<string, unknown>> {
    const request = {
      signal: AbortSignal.any([this.#signal]),
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    }
    return await this.until(async () => {
      const urls = this.#urls.filter(Boolean)
      const answer = fetch(`${urls[this.#turn++ % urls.length]}${path}`, request)
      return (await answer.then((each) => each.status !== 503 && each.json()).catch(() => false)) as
        | Record<string, unknown>
        | false
    })
  }

  async until<Found>(look: () => Found | false | Promise<Found | false>): Promise<Found> {
    for (;;) {
      const found = await look()
      if (found !== false) return found
      await delay(20, undefined, { signal: this.#signal })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#children.map((_, member) => this.stop(member, 'SIGKILL')))
    this.home[Symbol.dispose]()
  }
}

function centsOf(sales: readonly Sale[]): number {
  return sales.reduce((sum, { product }) => sum + prices[product], 0)
}

it('the sums of the shop are right although its members are killed all the while', {
  ...slow,
  timeout: 300_000,
}, async (test) => {
  await using shop = new Shop(test.signal)
  await Promise.all(Array.from({ length: members }, (_, member) => shop.start(member)))
  for (const product of products) await shop.ask('/deliveries', { id: 'first', product, count: delivered[product] })
  assert.match(
    JSON.stringify(await shop.ask('/deposits', { id: 'a', account: '../ledger', cents: -1 })),
    /account.*cents/,
  )

  const answers: Record<string, unknown>[] = []
  let killed = 0
  const keepKilling = async (): Promise<void> => {
    for (; killed < kills; killed++) {
      const goal = answers.length + ordersPerKill
      await shop.until(() => answers.length >= goal)
      assert.equal(await shop.stop(killed % members, 'SIGKILL'), 'SIGKILL')
      await shop.start(killed % members)
    }
  }
  const keepBuying = async (account: string) => {
    let round = 0
    for (; killed < kills; round++) {
      const order = { id: `${account}-${round}`, account, product: products[round % products.length] }
      await shop.ask('/deposits', { id: order.id, account, cents: depositCents })
      const answer = await shop.ask('/orders', order)
      if (round % 5 === 0) assert.deepEqual(await shop.ask('/orders', order), answer)
      answers.push(answer)
    }
    return { account, depositedCents: round * depositCents }
  }
  const [, ...buyers] = await Promise.all([keepKilling(), ...customers.map(keepBuying)])

  const sales = answers.filter((answer) => !('refused' in answer)).map((answer) => Sale.parse(answer))
  assert.deepEqual(new Set(answers.map(({ refused }) => refused)), new Set([undefined, 'sold out', 'not enough money']))
  assert.deepEqual(await shop.ask('/orders', { ...sales[0], account: 'zoe' }), { refused: 'another order has this id' })
  for (const { account, depositedCents } of buyers) {
    const spentCents = centsOf(sales.filter((sale) => sale.account === account))
    assert.deepEqual(await shop.ask(`/accounts/${account}`), { cents: depositedCents - spentCents })
  }
  for (const product of products) {
    const sold = sales.filter((sale) => sale.product === product).length
    assert.deepEqual(await shop.ask(`/stock/${product}`), { count: delivered[product] - sold })
  }

  await using system = await join({ home: shop.home.path })
  const jobs = await Array.fromAsync(system.runs.list({ functionName: 'receipt' }))
  assert.equal(jobs.length, sales.length)
  for (const { key } of jobs) await system.runs.get(key).result({ signal: test.signal })
  for (const { id, cents } of sales)
    assert.match(
      readFileSync(`${system.stateFolder}/shop-outbox/receipt-${id}.txt`, 'utf8'),
      new RegExp(`paid ${cents} `),
    )

  await shop.until(async () => Number((await shop.ask('/sales'))['orders']) >= sales.length)
  const report = await system.schedules.get('/shop/report').runNow()
  assert.equal(
    await report.result({ signal: test.signal }),
    `${sales.length} orders so far, for ${centsOf(sales)} cents.`,
  )
  assert.equal(await shop.stop(0, 'SIGTERM'), 0)
  test.diagnostic(`${answers.length} orders, ${sales.length} sales, ${kills} kills`)
})
