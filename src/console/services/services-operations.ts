/**
 * The operations of the view Services.
 *
 * The lists cover the whole system, like those of the commands. To open or change a service, its path is looked up in
 * the console's directory, and the capability found there decides.
 */
import { checkedPath, isPath } from '../../admin/path-text.ts'
import { releaseNameOf, releaseStateOf } from '../../admin/release-labels.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { compareCodePoints } from '../../base/text.ts'
import { objectOf, oneOf, text, wholeNumber } from '../../kernel/schemas.ts'
import { ServiceClient } from '../../compute/keeper/client.ts'
import { type VersionInUse, versionsInUse } from '../../work/runs/read/inspect.ts'
import { change, type ConsoleContext, query } from '../console-operation.ts'

const logLinesMax = 5_000
/** Releases are found by reading all runs, so an answer is kept for this many times as long as it took. */
const releasesKeptRatio = 20
const absences = ['name-unknown', 'name-invalid', 'wrong-kind', 'not-a-directory', 'object-unknown', 'too-large']
const path = text(4_096)

export function servicesOperations({ system, capability }: ConsoleContext) {
  const { member, resources } = system.internals
  const { bundles } = system.internals.compute
  const { workers } = system.internals.work
  const directory = system.openDirectory(capability)
  const services = new ServiceClient({
    member,
    resources,
    bundles: () => bundles,
    lookUp: async (given) => (await directory.lookup(given)).capability,
  })
  let releases: { readonly answer: Promise<readonly VersionInUse[]>; untilMs: number } | undefined

  function keptReleases(): Promise<readonly VersionInUse[]> {
    const startMs = performance.now()
    if (releases !== undefined && startMs < releases.untilMs) return releases.answer
    const read = (releases = { answer: versionsInUse(member.engine, workers, () => undefined), untilMs: Infinity })
    read.answer.then(
      () => (read.untilMs = startMs + (performance.now() - startMs) * releasesKeptRatio),
      () => (read.untilMs = 0),
    )
    return read.answer
  }

  return {
    services: query(objectOf({}), async (_, signal) =>
      (await services.list({ signal })).sort((left, right) => compareCodePoints(left.path, right.path)),
    ),

    /** Null if the text is not the path of a kept service. */
    service: query(objectOf({ path }), async (input, signal) => {
      try {
        return isPath(input.path) ? await services.details(checkedPath(input.path), { signal }) : null
      } catch (error) {
        if (isCardumenError(error) && absences.includes(error.code)) return null
        throw error
      }
    }),

    serviceLog: query(objectOf({ path, tail: wholeNumber() }), (input, signal) => {
      const tail = Math.min(input.tail, logLinesMax)
      return Array.fromAsync(services.logs(checkedPath(input.path), { tail, colours: true, signal }))
    }),

    /** Does not wait for the copies. `version` is the one that the person saw, since a second rollback undoes the first. */
    serviceChange: change(
      objectOf({ path, action: oneOf('restart', 'rollback'), version: wholeNumber() }),
      async (input, signal) => {
        const target = checkedPath(input.path)
        const { version } = await services.describe(target, { signal })
        if (version !== input.version)
          throw new CardumenError(
            'input-refused',
            `${target} now has version ${version}, not ${input.version}; look again.`,
          )
        await services[input.action === 'restart' ? 'beginRestart' : 'beginRollback'](target, { signal })
      },
    ),

    releases: query(objectOf({}), async () =>
      (await keptReleases()).map((each) => ({ ...each, name: releaseNameOf(each), state: releaseStateOf(each) })),
    ),
  }
}
