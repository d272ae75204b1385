/** Finds work for this member's free slots, with a claimer for each of its scopes. It does nothing until the member has code for runs. */
import { liveScopes, ownScopes, type RunContext, type RunTable } from '../runs/client.ts'
import { Claimer } from './claimer.ts'

export class QueueServer {
  readonly #context: RunContext
  readonly #table: RunTable
  /** By module and queue. A claimer outlives changes of its scope, so that it keeps its place in the turns of the queues. */
  #claimers = new Map<string, Claimer>()
  /** The same claimers. When places are scarce they take turns, so the last to have claimed is at the end. */
  #inTurn: readonly Claimer[] = []
  #isClaimDue = false
  #isClosed = false

  constructor({ context, table }: { readonly context: RunContext; readonly table: RunTable }) {
    this.#context = context
    this.#table = table
    table.onRoom = (jobModule) => {
      for (const claimer of this.#inTurn) claimer.onRoom(jobModule)
    }
    context.workers.changed.add(() => this.#onWorkersChanged())
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#onWorkersChanged()
    return Promise.resolve()
  }

  #onWorkersChanged(): void {
    const { member, workers, offer } = this.#context
    const own = this.#isClosed ? undefined : workers.known(member.address)
    const scopes = own === undefined ? [] : ownScopes(workers, own, (module) => offer.servingsOfModule(module))
    const others = scopes.length === 0 ? [] : liveScopes(workers)
    const former = this.#claimers
    this.#claimers = new Map()
    for (const scope of scopes) {
      const id = `${scope.queue} ${scope.module}`
      const terms = {
        scope,
        others,
        version: own?.code.get(scope.module)?.version ?? '',
        hasPeers: workers.claimersOf(scope.module, scope.queue).length > 1,
      }
      const claimer = former.get(id) ?? new Claimer(this.#context, this.#table, this)
      former.delete(id)
      this.#claimers.set(id, claimer)
      claimer.setTerms(terms)
    }
    this.#inTurn = [...this.#claimers.values()]
    for (const claimer of former.values()) claimer.setTerms(undefined)
  }

  /** Waits for the end of this turn of the event loop, so that one claim follows all outcomes of the turn, in their commit. */
  claimSoon(): void {
    if (this.#isClaimDue) return
    this.#isClaimDue = true
    this.#context.member.clock.soon(() => {
      this.#isClaimDue = false
      this.#claimInTurn()
    })
  }

  /** Claims at once, unless a claim at the end of this turn is due anyway. */
  claimNow(): void {
    if (!this.#isClaimDue) this.#claimInTurn()
  }

  #claimInTurn(): void {
    for (const claimer of this.#inTurn)
      if (claimer.claimIfDue() && claimer !== this.#inTurn.at(-1))
        this.#inTurn = [...this.#inTurn.filter((other) => other !== claimer), claimer]
  }
}
