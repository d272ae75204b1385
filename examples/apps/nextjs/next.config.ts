/** Cardumen starts threads from files of its package, so it must stay out of the bundle. */
import type { NextConfig } from 'next'

export default { serverExternalPackages: ['cardumen'] } satisfies NextConfig
