/** A job by itself, without a system. */
import { expect, it } from '@jest/globals'
import { defineWork } from 'cardumen'
import { testRun } from 'cardumen/testing'
import { PhotoJobs } from './photo-jobs'
import { PhotoLibrary } from './photo-library'

it('makes two thumbnails', async () => {
  const photos = defineWork('photos', new PhotoJobs(new PhotoLibrary()))
  const run = testRun(photos.thumbnails, ['cat'])
  expect(await run.result()).toStrictEqual({ small: 'cat-250.webp', large: 'cat-1440.webp' })
})
