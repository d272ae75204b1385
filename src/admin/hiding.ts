/**
 * The fields that are hidden from the person who is asking. The console sets them for each request, and the command line
 * for its process, so code that turns a value into text needs no parameter that a caller could forget.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { HiddenFields } from '../base/hidden-fields.ts'

const ofRequest = new AsyncLocalStorage<HiddenFields>()
let ofProcess = new HiddenFields()

export function hiddenFields(): HiddenFields {
  return ofRequest.getStore() ?? ofProcess
}

export function whileHiding<Result>(fields: HiddenFields, run: () => Result): Result {
  return ofRequest.run(fields, run)
}

export function hideInProcess(fields: HiddenFields): void {
  ofProcess = fields
}
