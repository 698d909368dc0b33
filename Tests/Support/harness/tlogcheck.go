// Verifies an audit log export with Go's transparency log packages: tlogcheck DIRECTORY OLDER-CHECKPOINT
package main

import (
	"encoding/binary"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func must[T any](value T, problem error) T {
	if problem != nil {
		log.Fatal(problem)
	}
	return value
}

type export string

func (export) Height() int                     { return 8 }
func (export) SaveTiles([]tlog.Tile, [][]byte) {}

// C2SP omits the height from paths and calls the leaf tiles "entries" instead of "data".
func (folder export) read(tile tlog.Tile) []byte {
	path := strings.NewReplacer("tile/8/", "tile/", "data", "entries").Replace(tile.Path())
	return must(os.ReadFile(string(folder) + "/" + path))
}

func (folder export) ReadTiles(tiles []tlog.Tile) (all [][]byte, _ error) {
	for _, tile := range tiles {
		all = append(all, folder.read(tile))
	}
	return all, nil
}

func checkpoint(path string, key note.Verifier) tlog.Tree {
	lines := strings.Split(must(note.Open(must(os.ReadFile(path)), note.VerifierList(key))).Text, "\n")
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}
}

func main() {
	folder := os.Args[1]
	key := must(note.NewVerifier(strings.TrimSpace(string(must(os.ReadFile(folder + "/key"))))))
	tree, older := checkpoint(folder+"/checkpoint", key), checkpoint(os.Args[2], key)
	hashes := tlog.TileHashReader(tree, export(folder))
	must(0, tlog.CheckTree(must(tlog.ProveTree(tree.N, older.N, hashes)), tree.N, tree.Hash, older.N, older.Hash))
	var bundle []byte
	var expired int64
	if text, missing := os.ReadFile(folder + "/expired"); missing == nil {
		expired = must(strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64))
	}
	for line := expired; line < tree.N; line++ {
		if line%256 == 0 {
			tile := tlog.Tile{H: 8, L: -1, N: line / 256, W: 256}
			if tree.N-line < 256 {
				tile.W = int(tree.N - line)
			}
			bundle = export(folder).read(tile)
		}
		end := 2 + int(binary.BigEndian.Uint16(bundle))
		proof := must(tlog.ProveRecord(tree.N, line, hashes))
		must(0, tlog.CheckRecord(proof, tree.N, tree.Hash, line, tlog.RecordHash(bundle[2:end])))
		bundle = bundle[end:]
	}
	fmt.Println(tree.N)
}
