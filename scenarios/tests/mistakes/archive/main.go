// Appends each order to a file, at least once.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"mistakes/service"
)

func openArchive(path string) *os.File {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	service.Must(err)

	// The name of a new file must survive a power loss too.
	folder, err := os.Open(filepath.Dir(path))
	service.Must(err)
	defer folder.Close()
	service.Must(folder.Sync())

	// The last process may have left half a line.
	_, err = fmt.Fprintln(file)
	service.Must(err)
	return file
}

func main() {
	mistake := service.ChosenMistake("no-fsync")
	file := openArchive(filepath.Join(os.Getenv("KAFKA_TRIAL_DIR"), "orders.log"))
	client := service.Connect()

	for {
		orders := service.Take(client)
		for _, order := range orders {
			_, err := fmt.Fprintf(file, "%s\t%s\n", order.Key, order.Value)
			service.Must(err)
		}

		if mistake != "no-fsync" {
			service.Must(file.Sync())
		}
		service.Commit(client, orders)
	}
}
