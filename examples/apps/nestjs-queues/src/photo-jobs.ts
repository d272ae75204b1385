/** The jobs that follow an upload. Each method has the queue of its name. */
import { Injectable } from '@nestjs/common'
import { step } from 'cardumen'
import { PhotoLibrary } from './photo-library'

@Injectable()
export class PhotoJobs {
  constructor(private readonly library: PhotoLibrary) {}

  metadata(id: string) {
    return this.library.readSize(id)
  }

  /** A second attempt keeps the thumbnail that the first has made. */
  async thumbnails(id: string) {
    const small = await step('small', () => this.library.resize(id, 250))
    const large = await step('large', () => this.library.resize(id, 1_440))
    return { small, large }
  }

  faces(id: string) {
    return this.library.countFaces(id)
  }
}
