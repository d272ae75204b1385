/** The errors that programs get from a mount. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'

export type Errno =
  | 'EACCES'
  | 'EAGAIN'
  | 'EBUSY'
  | 'EDEADLK'
  | 'EDQUOT'
  | 'EEXIST'
  | 'EFBIG'
  | 'EILSEQ'
  | 'EINTR'
  | 'EINVAL'
  | 'EIO'
  | 'EISDIR'
  | 'ELOOP'
  | 'EMLINK'
  | 'ENAMETOOLONG'
  | 'ENOENT'
  | 'ENOSPC'
  | 'ENOSYS'
  | 'ENOTDIR'
  | 'ENOTEMPTY'
  | 'ENXIO'
  | 'EPERM'
  | 'EROFS'
  | 'ESTALE'
  | 'EXDEV'

/** An ordinary answer, such as that a folder is not empty. */
export class Refusal extends Error {
  readonly code: Errno

  constructor(code: Errno) {
    super(code)
    this.code = code
  }
}

const errnos: Partial<Record<ErrorCode, Errno>> = {
  'access-refused': 'EACCES',
  'capability-expired': 'EACCES',
  'capability-revoked': 'EACCES',
  'directory-full': 'ENOSPC',
  'directory-not-empty': 'ENOTEMPTY',
  'disk-full': 'ENOSPC',
  'name-clash': 'EEXIST',
  'name-exists': 'EEXIST',
  'name-invalid': 'EINVAL',
  'name-unknown': 'ENOENT',
  'not-a-directory': 'ENOTDIR',
  // Not ENOENT, which the C library takes for the end of a listing.
  'object-unknown': 'ESTALE',
  'right-missing': 'EACCES',
  'wrong-kind': 'EISDIR',
}

export function isDiskFull(error: unknown): boolean {
  return ['ENOSPC', 'EDQUOT'].includes(errnoOf(error))
}

export function errnoOf(error: unknown): Errno {
  if (error instanceof Refusal) return error.code
  if (isCardumenError(error)) return errnos[error.code] ?? 'EIO'
  const { code } = error as { readonly code?: string }
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'EFBIG' ? code : 'EIO'
}
