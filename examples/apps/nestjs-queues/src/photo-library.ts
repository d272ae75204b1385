/** Stands for the code that reads and writes photos. */
import { setTimeout as delay } from 'node:timers/promises'
import { Injectable } from '@nestjs/common'

@Injectable()
export class PhotoLibrary {
  readSize(_id: string): Promise<{ width: number; height: number }> {
    return delay(50, { width: 4_000, height: 3_000 })
  }

  resize(id: string, width: number): Promise<string> {
    return delay(200, `${id}-${width}.webp`)
  }

  countFaces(_id: string): Promise<number> {
    return delay(500, 2)
  }
}
