/** Two sweeps, which are under way during the upgrade. Their items run `fixtures/item.sh`. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { until } from '../support/until.ts'
import type { Host } from './host.ts'
import { append, type Entry, readLedger, violations } from './ledger.ts'
import type { SharedFolder } from './shared-folder.ts'

const names = ['one', 'two']
const itemsPerSweep = 8
/** Two sweeps want three each. So both have items on cores, and the second also has some in the queue. */
const cores = 4
const phaseMsMax = 180_000

export class SweepLoad {
  readonly #shared: SharedFolder
  readonly #ledger: string

  constructor(shared: SharedFolder) {
    this.#shared = shared
    this.#ledger = shared.create('ledger')
  }

  entries(): readonly Entry[] {
    return readLedger(this.#ledger)
  }

  /** Resolves when items hold all cores, which they do until `finish`. */
  async begin(host: Host): Promise<void> {
    this.#shared.create('closed')
    for (const name of names) {
      const options = `--name ${name} -n ${itemsPerSweep} --at-once 3 --cores 1 --in /study --output ${name}-{}.output`
      const item = `sh /opt/current/fixtures/item.sh ${this.#shared.pathInLab} ${name}`
      await host.run(`cardumen exec --detach ${options} -- ${item}`)
      for (const id of idsOf(name)) append(this.#ledger, { kind: 'accepted', id, by: host.release })
    }
    const begun = (): readonly Entry[] => this.entries().filter(({ kind }) => kind === 'began')
    await until(() => Promise.resolve(begun().length >= cores), 'items hold all cores', phaseMsMax)
  }

  /** Call this before the host's daemon is stopped. Only its items may then begin again. */
  excuse(host: Host): void {
    append(this.#ledger, { kind: 'killed', by: host.daemon })
  }

  /** Each mount reads the files of both sweeps. */
  async finish(hosts: readonly [Host, Host]): Promise<void> {
    rmSync(`${this.#shared.path}/closed`)
    for (const name of names) {
      const wait = `timeout ${phaseMsMax / 1_000} cardumen wait ${name} || { cardumen ps ${name}; cardumen status; exit 1; }`
      await hosts[0].run(wait)
      for (const host of hosts) {
        const read = `cd ${host.mountPoint}/study; for n in $(seq ${itemsPerSweep}); do cat ${name}-$n.result ${name}-$n.output; done`
        assert.equal(
          await host.run(read),
          idsOf(name).reduce((text, id) => `${text}${id}\n${id}\n`, ''),
        )
      }
    }
  }

  audit(): void {
    assert.deepEqual(violations(this.entries()), [])
  }
}

function idsOf(sweep: string): string[] {
  return Array.from({ length: itemsPerSweep }, (_, index) => `${sweep}/${index + 1}`)
}
