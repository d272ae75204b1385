/** Tells a submitter what a local child would inherit and the program will not, where that can harm. */
import { usageError } from '../../admin/errors.ts'
import { someOf } from '../../admin/units.ts'
import { visible } from '../../base/safe-text.ts'
import { ownAffinity, ownSubmitter, statedUmask } from '../../os/inherited-state.ts'
import type { ExecOptions } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'
import { reviewsOf } from '../shell/host-reviews.ts'
import { note } from '../shell/terminal.ts'

/** @returns the answers of the hosts. */
export async function warnOfInheritance(
  system: System,
  args: readonly string[],
  { on, env = {} }: Pick<ExecOptions, 'on' | 'env'>,
): ReturnType<typeof reviewsOf> {
  refuseDescriptors(args)
  // A host would refuse a wrong value too, but a queued program only when its turn has come.
  statedUmask(env)
  const { limits, locale = {} } = ownSubmitter()
  const wanted = {
    limits,
    processors: ownAffinity(),
    locale: Object.fromEntries(Object.entries(locale).filter(([name]) => !(name in env))),
  }
  const reviews = await reviewsOf(system, wanted, on)
  for (const difference of new Set(reviews.flatMap(({ differences }) => differences))) {
    const hosts = reviews.flatMap(({ host, differences }) => (differences.includes(difference) ? host : []))
    note(visible(`On ${someOf(hosts)}, the program ${difference}.`))
  }
  return reviews
}

/** A shell turns `<(command)` into such a path. */
function refuseDescriptors(args: readonly string[]): void {
  for (const argument of args) {
    const [, path, number] = /^(?:[\w-]+=)?(\/(?:dev|proc\/self)\/fd\/(\d+))$/.exec(argument) ?? []
    if (path !== undefined && Number(number) > 2)
      throw usageError(
        `The program cannot inherit the descriptor ${path}.`,
        'Use a file, or move the redirection into "bash -c".',
      )
  }
}
