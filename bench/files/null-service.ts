/** The call beside which a read of a small file is measured. */
import { defineService } from '../../src/cardumen.ts'

export const NullService = defineService('null', { nothing: {} })
