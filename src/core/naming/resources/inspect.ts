/** What tools may read of resources: all of them, and who owns those that are active. */
import type { Address } from '../../../base/identifiers.ts'
import { decodeRow, type RowTable } from '../../store/row-formats.ts'
import { claimKeyOf, type ClaimRow } from './offers.ts'
import { resourceRowOf, resourcePrefix, type ResourceRow } from './rows.ts'

export { readClaim } from './offers.ts'
export { mayBeResource, type ResourceRow } from './rows.ts'

export const resourceTable: RowTable<ResourceRow> = { prefix: resourcePrefix, read: resourceRowOf }

export const claimTable: RowTable<{ readonly id: string; readonly owner: Address }> = {
  prefix: claimKeyOf(''),
  read: (entry) => ({ id: entry.key.slice(claimKeyOf('').length), owner: (decodeRow(entry) as ClaimRow).address }),
}
