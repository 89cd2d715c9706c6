// Writes an invoice for each order, at least once.
package main

import "mistakes/service"

func main() {
	mistake := service.ChosenMistake("commit-first")
	client := service.Connect()

	for {
		orders := service.Take(client)
		if mistake == "commit-first" {
			service.Commit(client, orders)
			service.Must(service.Publish(client, orders))
		} else {
			service.Must(service.Publish(client, orders))
			service.Commit(client, orders)
		}
	}
}
