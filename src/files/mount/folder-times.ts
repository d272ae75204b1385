/** The times of one folder, as the latest answer has told them. Most answers to this mount's changes do. */
import type { Clock } from '../../platform/clock.ts'
import type { Written } from '../../core/naming/directory/interface.ts'

export class FolderTimes {
  latest: Written['times']
  readonly #clock: Clock
  #version = 0
  #askedAtMs = -Infinity
  /** Counts the changes whose times were not told. */
  #untoldCount = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Infinite if they are known to have changed. */
  get ageMs(): number {
    return this.#clock.now() - this.#askedAtMs
  }

  onChanged(): void {
    this.#untoldCount++
    this.#askedAtMs = -Infinity
  }

  async learnFrom<Answer extends Written | void>(ask: () => Promise<Answer>): Promise<Answer> {
    const untoldCount = this.#untoldCount
    const askedAtMs = this.#clock.now()
    let answer: Answer | undefined
    try {
      answer = await ask()
      return answer
    } finally {
      const { times, version = 0 }: Written = answer ?? {}
      if (times === undefined) this.onChanged()
      else if (version >= this.#version) {
        this.latest = times
        this.#version = version
        if (untoldCount === this.#untoldCount) this.#askedAtMs = askedAtMs
      }
    }
  }
}
