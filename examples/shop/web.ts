/** The shop over HTTP. Every change has an `id`, so a client without an answer sends the same request again, to any member. */
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { json } from 'node:stream/consumers'
import { isCardumenError, type System } from 'cardumen'
import { z } from 'zod'
import { Account, Amount, Ledger, Name, Order, Product, Stock } from './contracts.ts'
import { placeOrder } from './shop.ts'

const bodyBytesMax = 4_096
const Deposit = z.object({ id: Name, account: Name, cents: Amount })
const Delivery = z.object({ id: Name, product: Product, count: Amount })

type Answer = readonly [status: number, body: object]

export function webServer(system: System): Server {
  return createServer((request, response) => {
    void answer(system, request)
      .catch(failure)
      .then(([status, body]) =>
        response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`),
      )
  })
}

async function answer(system: System, request: IncomingMessage): Promise<Answer> {
  if (request.method === 'POST' && !(Number(request.headers['content-length']) <= bodyBytesMax))
    return [413, { error: `Send a Content-Length of at most ${bodyBytesMax}.` }]
  const accountOf = (name: unknown) => system.open(Account, `/shop/accounts/${Name.parse(name)}`)
  const stockOf = (name: unknown) => system.open(Stock, `/shop/stock/${Product.parse(name)}`)
  const [, resource, name] = (request.url ?? '').split('/')
  switch (`${request.method} ${resource}`) {
    case 'GET accounts':
      return [200, { cents: await accountOf(name).balance() }]
    case 'GET stock':
      return [200, { count: await stockOf(name).count() }]
    case 'GET sales':
      return [200, await system.open(Ledger, '/shop/ledger').totals()]
    case 'POST deposits': {
      const { id, account, cents } = Deposit.parse(await json(request))
      return [200, { cents: await accountOf(account).deposit(cents, { key: id }) }]
    }
    case 'POST deliveries': {
      const { id, product, count } = Delivery.parse(await json(request))
      return [200, { count: await stockOf(product).add(count, { key: id }) }]
    }
    case 'POST orders': {
      const outcome = await placeOrder(system, Order.parse(await json(request)))
      return ['refused' in outcome ? 409 : 200, outcome]
    }
    default:
      return [404, { error: 'GET /accounts/NAME, /stock/PRODUCT or /sales; POST /deposits, /deliveries or /orders.' }]
  }
}

function failure(error: unknown): Answer {
  if (error instanceof z.ZodError) return [400, { error: z.prettifyError(error) }]
  if (error instanceof SyntaxError) return [400, { error: 'The body is not JSON.' }]
  if (isCardumenError(error, 'key-reused')) return [409, { error: 'Another request has used this id.' }]
  console.error(error)
  return [503, { error: 'Send the request again.' }]
}
