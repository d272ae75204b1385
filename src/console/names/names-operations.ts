/**
 * The operations of the view Names.
 *
 * Each target is a path from the console's directory, so the operations have only the rights of that directory's
 * capability. The text of a capability leaves the server only as the result of `narrow`, which therefore counts as a
 * change.
 */
import { hiddenFields } from '../../admin/hiding.ts'
import { usageError } from '../../admin/errors.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { redacted } from '../../base/safe-text.ts'
import { abridged } from '../../base/text.ts'
import { expiryAdvice, parseExpiry, restrictionOf, revokeChild, revokeRow } from '../../admin/capability-changes.ts'
import { capabilitiesAt, factsOf, objectLabel } from '../../admin/capability-facts.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { objectOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import { escapedLengthMax, namesIn } from '../../core/naming/directory/client.ts'
import { mayBeResource } from '../../core/naming/resources/inspect.ts'
import type { System } from '../../system/system.ts'
import { type ConsoleContext, change, query } from '../console-operation.ts'
import { auditPage, mayReadAudit } from './audit-page.ts'
import { pageOfRows, rowAt } from './name-rows.ts'

/** A call that may be repeated would wait for a server that is gone, instead of saying so. */
const onceOnly = { semantics: 'at-most-once', timeoutMs: 25_000 } as const
const valueCharactersMax = 300

const path = text(20_000)
const word = optional(text(escapedLengthMax))
const pasted = text(4_096)

export function namesOperations({ system, capability: top }: ConsoleContext) {
  const directory = system.openDirectory(top)
  const at = (given: string): Promise<readonly Capability[]> => capabilitiesAt(directory, normalised(given))
  const firstAt = async (given: string): Promise<Capability> => (await at(given))[0] as Capability
  return {
    names: query(objectOf({ path, after: word, filter: word }), async (input, signal) => {
      const opened = await directory.open(normalised(input.path), { signal })
      return { directory: Capability.partsOf(opened.capability).object, ...(await pageOfRows(opened, input, signal)) }
    }),

    /** Null if there is no such name. The top directory has no row; a row that grants nothing has no capabilities. */
    name: query(objectOf({ path }), async (input, signal) => {
      const target = normalised(input.path)
      const found = target === '/' ? { row: undefined, capabilities: [top] } : await rowAt(directory, target, signal)
      if (found === undefined) return null
      const capabilities = found.capabilities.map((each) => {
        const facts = factsOf(each)
        return { ...facts, label: objectLabel(facts), isWork: mayBeResource(each), isTop: isSameObject(each, top) }
      })
      return { path: target, row: found.row, capabilities }
    }),

    /** What the object says about itself. */
    nameInfo: query(objectOf({ path }), async (input, signal) => {
      const standard = system.standard(await firstAt(input.path))
      const options = { ...onceOnly, signal }
      const [info, status] = await Promise.all([
        standard.info(undefined, options),
        // A capability may allow only `std.info`.
        standard.status(undefined, options).catch(() => ({})),
      ])
      const figures = Object.entries(hiddenFields().inValue(status) as object).map(
        ([name, value]) => [told(name), told(String(value))] as const,
      )
      return { info: told(info), figures }
    }),

    /** Asks the capability's server only if the path leads to the same object. */
    inspect: query(objectOf({ path, text: pasted }), async (input, signal) => {
      const capability = Capability.parse(input.text)
      const isOfPath = (await at(input.path)).some((each) => isSameObject(each, capability))
      const answer = isOfPath ? await answerTo(system, capability, signal) : undefined
      return { facts: factsOf(capability), answer }
    }),

    narrow: change(objectOf({ path, rights: word, operations: optional(pasted), expires: word }), async (input) => {
      const expires = input.expires === undefined ? undefined : parseExpiry(input.expires)
      if (input.expires !== undefined && expires === undefined) throw usageError(expiryAdvice)
      const narrow = (await firstAt(input.path)).restrict(restrictionOf({ ...input, expires }))
      return { text: Capability.toText(narrow), facts: factsOf(narrow) }
    }),

    revokeCapability: change(objectOf({ path, text: pasted }), async (input) => {
      const child = Capability.parse(input.text)
      await revokeChild(system, await at(input.path), child)
    }),

    revokeBranch: change(objectOf({ path, branch: text(32) }), async ({ path: given, branch }) => {
      for (const each of await at(given)) await system.revoke(each, { branch })
    }),

    /** @param version - the version of the row that the user saw. */
    revokeAll: change(objectOf({ path, version: wholeNumber() }), async (input) => {
      if ((await at(input.path)).some((each) => isSameObject(each, top)))
        throw usageError(
          'The console would lose access to its own directory.',
          'Use "cardumen cap revoke --all --text", which prints the new capability.',
        )
      await revokeRow(system, directory, normalised(input.path), input.version)
    }),

    /** Null if the console's capability does not allow it. */
    audit: query(objectOf({ filter: word, what: word, member: word, skip: optional(wholeNumber()) }), async (input) =>
      (await mayReadAudit(system, top)) ? await auditPage(system, input) : null,
    ),
  }
}

/** @throws CardumenError `option-invalid`, `name-invalid`, `too-large`. */
function normalised(given: string): string {
  return `/${namesIn(checkedPath(given)).join('/')}`
}

export function isSameObject(left: Capability, right: Capability): boolean {
  const one = Capability.partsOf(left)
  const other = Capability.partsOf(right)
  return one.port === other.port && one.object === other.object
}

/** Returns `accepted`, or the error code. A server looks at rights only once it has accepted a capability. */
async function answerTo(system: System, capability: Capability, signal: AbortSignal): Promise<string> {
  try {
    await system.standard(capability).info(undefined, { ...onceOnly, signal })
    return 'accepted'
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return error.code === 'right-missing' ? 'accepted' : error.code
  }
}

function told(said: string): string {
  const safe = redacted(said)
  return abridged(safe, valueCharactersMax)
}
