/** What 0.3.0 stored is whole, and its work goes on when the application starts. */
import { itOpens } from '../stored-state.ts'
import { serveShop } from './shop.ts'
import { checkRestingShop, checkWorkingShop } from './shop-checks.ts'

itOpens('0.3.0', ['sqlite', 'postgres'], async (state) => {
  const system = await state.join()
  const doneBefore = await checkRestingShop(state, system)
  await serveShop(system)
  await checkWorkingShop(state, system, doneBefore)
})
